"""A workload for tests/manual/record. Its metrics show 420 requests a second, and one that is running."""

import sys
import time
from http.server import BaseHTTPRequestHandler, HTTPServer


class Metrics(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        body = f'http_requests_total{{app="api"}} {int(420 * time.monotonic())}\nrequests_running 1\n'.encode()
        self.send_response(200)
        self.send_header("Content-Type", "text/plain; version=0.0.4")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


HTTPServer(("127.0.0.1", int(sys.argv[1])), Metrics).serve_forever()
