"""A real server, which scrapes a fake application."""

import time

from cluster import HOST
from scenario import scenario
from servers import folder, serve, start_server
from target import trigger

CONFIG = "scrape_configs: [{job_name: shop, scrape_interval: 1s, static_configs: [{targets: ['127.0.0.1:9100']}]}]"
# When each client began to send one request per second.
clients = []


def exposition(_):
    now = time.time()
    return f"requests_total {sum(now - since for since in clients)} {int(now * 1000)}\n"


def start():
    serve(9100, exposition)
    config = folder() / "config"
    config.write_text(CONFIG)
    start_server(9090, "prometheus", "--config.file", config, "--storage.tsdb.path=data")


@scenario()
def request_rate(target):
    # Without rounding, the rate could be a hair above the activation value.
    query = "round(sum(irate(requests_total[1m])))"
    target.create(trigger("prometheus", serverAddress=f"http://{HOST}:9090", query=query, threshold=3, activationThreshold=4))
    target.follows_backlog(lambda count: clients.extend([time.time()] * count), clients.clear)
