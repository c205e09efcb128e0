"""A fake of PredictKube. It predicts the first value, plus one for every ten steps. The argument is its address."""

import sys
from concurrent.futures import ThreadPoolExecutor

import grpc

messages, services = grpc.protos_and_services("predictkube.proto")


class Fake(services.MlEngineServiceServicer):
    def GetPredictMetric(self, request, context):
        if dict(context.invocation_metadata()).get("x-auth-api-key") != "header.claims.s3cret":
            context.abort(grpc.StatusCode.UNAUTHENTICATED, "wrong key")
        first = request.observations[0]
        assert first.timestamp.ToMilliseconds() == 1_800_000_000_123
        assert first.metric_name == "s0-predictkube-predictkube_metric"
        return messages.Prediction(result_metric=int(first.value) + request.forecast_horizon // 10)


server = grpc.server(ThreadPoolExecutor(4))
services.add_MlEngineServiceServicer_to_server(Fake(), server)
server.add_insecure_port(sys.argv[1])
server.start()
server.wait_for_termination()
