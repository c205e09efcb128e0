"""A fake of Service Bus and CloudWatch on port 8900. Both report the number in the given file, and check no login."""

import sys
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

QUEUE = """<entry xmlns="http://www.w3.org/2005/Atom"><title>orders</title><content><QueueDescription><CountDetails>
<ActiveMessageCount>{}</ActiveMessageCount></CountDetails></QueueDescription></content></entry>"""
METRIC = """<GetMetricDataResponse><GetMetricDataResult><MetricDataResults><member><StatusCode>Complete</StatusCode>
<Values><member>{}</member></Values></member></MetricDataResults></GetMetricDataResult></GetMetricDataResponse>"""


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        self.answer(QUEUE)

    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        self.answer(METRIC)

    def answer(self, template):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(template.format(Path(sys.argv[1]).read_text().strip()).encode())


HTTPServer(("", 8900), Handler).serve_forever()
