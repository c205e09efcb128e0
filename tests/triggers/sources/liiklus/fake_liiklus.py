"""A fake of Liiklus. The group has not begun one partition, and is beyond the end of another. The argument is its address."""

import sys
from concurrent.futures import ThreadPoolExecutor

import grpc

messages, services = grpc.protos_and_services("liiklus.proto")


class Fake(services.LiiklusServiceServicer):
    def GetOffsets(self, request, context):
        is_known = (request.topic, request.group, request.group_version) == ("orders", "mail", 0)
        return messages.Offsets(offsets={0: 5, 2: 9} if is_known else {})

    def GetEndOffsets(self, request, context):
        return messages.Offsets(offsets={0: 10, 1: 2, 2: 8} if request.topic == "orders" else {})


server = grpc.server(ThreadPoolExecutor(4))
services.add_LiiklusServiceServicer_to_server(Fake(), server)
server.add_insecure_port(sys.argv[1])
server.start()
server.wait_for_termination()
