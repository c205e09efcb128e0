"""Servers in the bed's network. They run until the suite ends."""

import atexit
import socket
import subprocess
import tempfile
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Thread

from cluster import eventually

SCRIPTS = Path(__file__).resolve().parent.with_name("servers")


def folder():
    directory = tempfile.TemporaryDirectory(prefix="neap-scenarios.", ignore_cleanup_errors=True)
    atexit.register(directory.cleanup)
    return Path(directory.name)


def start_server(port, *command):
    """Returns the process when it listens."""
    log = folder() / "log"
    process = subprocess.Popen(map(str, command), cwd=log.parent, stdout=log.open("w"), stderr=subprocess.STDOUT)
    atexit.register(process.kill)

    def listens():
        assert process.poll() is None, log.read_text()
        with socket.socket() as client:
            return client.connect_ex(("127.0.0.1", port)) == 0

    eventually(listens, log.read_text)
    return process


def run(*command):
    return subprocess.check_output(list(map(str, command)), text=True, stdin=subprocess.DEVNULL)


def serve(port, answer, tls=None):
    """Serves the text that `answer` returns for a request, or refuses it for None."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            text = answer(self)
            body = (text or "").encode()
            self.send_response_only(403 if text is None else 200)
            self.send_header("Content-Type", "text/plain")
            self.send_header("Content-Length", len(body))
            # On a busy machine, the client may have given up.
            with suppress(OSError):
                self.end_headers()
                self.wfile.write(body)

    server = ThreadingHTTPServer(("", port), Handler)
    if tls:
        server.socket = tls.wrap_socket(server.socket, server_side=True)
    Thread(target=server.serve_forever, daemon=True).start()
