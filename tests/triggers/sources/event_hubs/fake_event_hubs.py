"""A fake of the management of Event Hubs, on the AMQP of Apache Qpid Proton. The argument is its address.

The hub `orders` has four partitions. The policy `listen` has the key `s3cret`.
"""

import base64
import hmac
import sys
import time
from urllib.parse import unquote

from proton import UNDESCRIBED, Array, Data, Message, int32, timestamp
from proton.handlers import MessagingHandler
from proton.reactor import Container

# The sequence numbers of the first and the last event.
PARTITIONS = {"0": (0, 24), "1": (5, 7), "2": (-1, -1), "3": (0, 19)}
# What the fake of Entra ID issues.
ENTRA_TOKEN = "https://eventhubs.azure.net/.default"


def is_signed(token, path):
    fields = dict(field.split("=", 1) for field in token.removeprefix("SharedAccessSignature ").split("&") if "=" in field)
    if fields.keys() != {"sr", "sig", "se", "skn"}:
        return False
    signature = hmac.digest(b"s3cret", f"{fields['sr']}\n{fields['se']}".encode(), "sha256")
    return (
        base64.b64decode(unquote(fields["sig"])) == signature
        and fields["skn"] == "listen"
        and int(fields["se"]) > time.time()
        and path.lower().startswith(path_of(unquote(fields["sr"])))
    )


def path_of(url):
    return url.split("/", 3)[3]


def log_in(request):
    match request.properties:
        case {"operation": "put-token", "type": "jwt"}:
            return request.body == ENTRA_TOKEN
        case {"operation": "put-token", "type": "servicebus.windows.net:sastoken", "name": audience}:
            return is_signed(request.body, path_of(audience))
    return False


def read(request):
    """Returns the status and the body."""
    token = request.properties["security_token"]
    if token != ENTRA_TOKEN and not is_signed(token, request.properties["name"]):
        return 401, None
    match request.properties:
        case {"operation": "READ", "name": "orders" | "Orders", "type": "com.microsoft:eventhub"}:
            ids = Array(UNDESCRIBED, Data.STRING, *PARTITIONS)
            # The padding makes the response longer than a frame.
            return 200, {"name": "orders", "created_at": timestamp(0), "georeplication_factor": int32(1), "padding": "." * 70_000, "partition_ids": ids}
        case {"operation": "READ", "name": "orders" | "Orders", "type": "com.microsoft:partition", "partition": partition}:
            first, last = PARTITIONS[partition]
            return 200, {
                "name": "orders",
                "partition": partition,
                "begin_sequence_number": first,
                "last_enqueued_sequence_number": last,
                "last_enqueued_offset": "0",
                "last_enqueued_time_utc": timestamp(0),
                "is_partition_empty": last < 0,
            }
    return 404, None


class Namespace(MessagingHandler):
    def on_start(self, event):
        event.container.listen(sys.argv[1])

    def on_connection_opening(self, event):
        event.connection.replies = {}
        event.connection.is_logged_in = False

    def on_link_opening(self, event):
        link = event.link
        link.source.copy(link.remote_source)
        link.target.copy(link.remote_target)
        link.snd_settle_mode = link.remote_snd_settle_mode
        if link.is_sender:
            event.connection.replies[link.target.address] = link

    def on_message(self, event):
        request, connection = event.message, event.connection
        status, body = 401, None
        if event.link.target.address == "$cbs":
            connection.is_logged_in = log_in(request)
            status = 202 if connection.is_logged_in else 401
        elif event.link.target.address == "$management" and connection.is_logged_in:
            status, body = read(request)
        response = Message(correlation_id=request.id, properties={"status-code": int32(status)}, body=body)
        connection.replies[request.reply_to].send(response)

    def on_transport_error(self, event):
        pass


Container(Namespace()).run()
