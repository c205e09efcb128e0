"""What the applications in Python share."""

import os
import socket


def record(*fields: object) -> None:
    """Appends to the application's own log, with which Neap's reports are compared. All pods share the file."""
    with open(os.environ["RECORD"], "a") as file:
        print(*fields, file=file)


def become_ready(*_args: object, **_kwargs: object) -> None:
    """Opens the port of the readiness probe. Its backlog has room for all probes of a run."""
    socket.create_server(("127.0.0.1", int(os.environ["PORT"])), backlog=1024, reuse_port=True).detach()
