"""Runs Autobahn's echo server behind a proxy: websocket_echo.py PORT."""

import sys

from autobahntestsuite.testee import TesteeServerFactory
from twisted.internet import reactor

factory = TesteeServerFactory("ws://localhost")
# The Host header has the port of the proxy.
factory.externalPort = None
reactor.listenTCP(int(sys.argv[1]), factory)
reactor.run()
