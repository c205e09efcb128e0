//! Tests a trigger whose metrics an external scaler defines.

use futures::stream::{BoxStream, StreamExt};
use neap_proto::external_scaler::external_scaler_server::{ExternalScaler, ExternalScalerServer};
use neap_proto::external_scaler::{
    GetMetricSpecResponse, GetMetricsRequest, GetMetricsResponse, IsActiveResponse, MetricSpec,
    MetricValue, ScaledObjectRef,
};
use serde_json::json;
use tonic::transport::server::{Server, TcpIncoming};
use tonic::{Request, Response, Status};

use crate::test_coordinator::TestCoordinator;

/// Has work for three replicas, and is active only on its stream.
struct PushingScaler;

type Reply<T> = Result<Response<T>, Status>;

#[tonic::async_trait]
impl ExternalScaler for PushingScaler {
    type StreamIsActiveStream = BoxStream<'static, Result<IsActiveResponse, Status>>;
    type StreamMetricSpecStream = BoxStream<'static, Result<GetMetricSpecResponse, Status>>;

    async fn is_active(&self, _: Request<ScaledObjectRef>) -> Reply<IsActiveResponse> {
        Ok(IsActiveResponse { result: false }.into())
    }

    async fn stream_is_active(
        &self,
        _: Request<ScaledObjectRef>,
    ) -> Reply<Self::StreamIsActiveStream> {
        Ok(
            futures::stream::iter([Ok(IsActiveResponse { result: true })])
                .boxed()
                .into(),
        )
    }

    async fn get_metric_spec(
        &self,
        request: Request<ScaledObjectRef>,
    ) -> Reply<GetMetricSpecResponse> {
        let metric_specs = vec![MetricSpec {
            metric_name: request.into_inner().name,
            target_size: 5,
            ..MetricSpec::default()
        }];
        Ok(GetMetricSpecResponse { metric_specs }.into())
    }

    async fn stream_metric_spec(
        &self,
        _: Request<ScaledObjectRef>,
    ) -> Reply<Self::StreamMetricSpecStream> {
        Err(Status::unimplemented("optional"))
    }

    async fn get_metrics(&self, request: Request<GetMetricsRequest>) -> Reply<GetMetricsResponse> {
        assert_eq!(request.get_ref().metric_name, "worker");
        let metric_values = vec![MetricValue {
            metric_value: 15,
            ..MetricValue::default()
        }];
        Ok(GetMetricsResponse { metric_values }.into())
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_push_activates_a_target_and_the_scaler_defines_its_metric() {
    let incoming = TcpIncoming::bind(([127, 0, 0, 1], 0).into()).unwrap();
    let address = incoming.local_addr().unwrap();
    tokio::spawn(
        Server::builder().serve_with_incoming(ExternalScalerServer::new(PushingScaler), incoming),
    );
    let coordinator = TestCoordinator::start().await;
    coordinator.deployment("worker", 0);
    let trigger = json!({"type": "external-push", "metadata": {"scalerAddress": address}});
    coordinator.scaled_object(
        "worker",
        json!({"minReplicaCount": 0, "pollingInterval": 3600, "triggers": [trigger]}),
    );
    assert_eq!(
        coordinator
            .advance_until(coordinator.write(0))
            .await
            .replicas,
        3
    );
}
