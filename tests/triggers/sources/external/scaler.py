"""An external scaler as users write them. The trigger's metadata decides what it answers."""

import sys
import threading
from concurrent.futures import ThreadPoolExecutor

import grpc

messages, services = grpc.protos_and_services("externalscaler.proto")


class Scaler(services.ExternalScalerServicer):
    def GetMetricSpec(self, ref, context):
        if ref.scalerMetadata["passwordFromEnv"] != "s3cret":
            context.abort(grpc.StatusCode.UNAUTHENTICATED, "wrong password")
        specs = [{"metricName": "load", "targetSizeFloat": 0.5}, {"metricName": "jobs", "targetSize": 5}]
        return messages.GetMetricSpecResponse(metricSpecs=specs)

    def GetMetrics(self, request, context):
        if "empty" in request.scaledObjectRef.scalerMetadata:
            return messages.GetMetricsResponse()
        values = {"jobs": [{"metricValue": 3}, {"metricValue": 4}], "load": [{"metricValueFloat": 0.25}]}
        return messages.GetMetricsResponse(metricValues=values[request.metricName])

    def IsActive(self, ref, context):
        return messages.IsActiveResponse(result="idle" not in ref.scalerMetadata)

    def StreamIsActive(self, ref, context):
        ended = threading.Event()
        context.add_callback(ended.set)
        yield messages.IsActiveResponse(result="wake" in ref.scalerMetadata)
        ended.wait()

    def StreamMetricSpec(self, ref, context):
        if "newTarget" not in ref.scalerMetadata:
            context.abort(grpc.StatusCode.UNIMPLEMENTED, "as in most scalers")
        spec = {"metricName": "jobs", "targetSize": int(ref.scalerMetadata["newTarget"])}
        yield messages.GetMetricSpecResponse(metricSpecs=[spec])


plain_address, tls_address, ca, cert, key = sys.argv[1:]
server = grpc.server(ThreadPoolExecutor(16))
services.add_ExternalScalerServicer_to_server(Scaler(), server)
server.add_insecure_port(plain_address)
server.add_secure_port(tls_address, grpc.ssl_server_credentials([(key.encode(), cert.encode())], ca.encode(), True))
server.start()
server.wait_for_termination()
