"""A fake destination of CloudEvents on port 8901. It prints each event, and answers GET with a metric."""

from http.server import BaseHTTPRequestHandler, HTTPServer


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        self.rfile.read(int(self.headers["content-length"]))
        print(self.path, self.headers["ce-type"], self.headers["ce-subject"], flush=True)
        self.answer("")

    def do_GET(self):
        # The value is the bearer token, so that the replicas show which credentials are in use.
        self.answer('{"value": %s}' % self.headers["authorization"].split()[1])

    def answer(self, body):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(body.encode())


HTTPServer(("", 8901), Handler).serve_forever()
