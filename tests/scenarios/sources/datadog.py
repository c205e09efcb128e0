"""A fake of Datadog's API, as the Service "api". It checks the keys, and answers every query with the same series."""

import json
import ssl

from cluster import BED, HOST, apply
from scenario import scenario
from servers import serve
from target import MAXIMUM, trigger

PORT = 8901
values = [0]


def answer(request):
    if [request.headers["DD-API-KEY"], request.headers["DD-APPLICATION-KEY"]] != ["api", "app"]:
        return None
    return json.dumps({"status": "ok", "series": [{"pointlist": list(enumerate(values))}]})


def start():
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(f"{BED}/certs/datadog.crt", f"{BED}/certs/datadog.key")
    serve(PORT, answer, tls)
    apply("v1", "Service", "default", "api", spec={"ports": [{"port": 443}]})
    endpoints = {"addressType": "IPv4", "endpoints": [{"addresses": [HOST]}], "ports": [{"name": "", "port": PORT}]}
    apply("discovery.k8s.io/v1", "EndpointSlice", "default", "api", {"kubernetes.io/service-name": "api"}, **endpoints)


@scenario()
def request_rate(target):
    rate = trigger("datadog", "Value", query="avg:shop.requests{*}", queryValue=3, activationQueryValue=4)
    target.create(rate, login={"apiKey": "api", "appKey": "app", "datadogSite": "default.svc.cluster.local"})
    values.append(4)
    target.is_inactive(4)
    # With the metric type Value, more replicas do not lower the ratio.
    values.append(5)
    target.has(MAXIMUM, value=5)
    values.append(0)
    target.is_inactive(0)
