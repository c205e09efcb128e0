//! Reads Secrets, ConfigMaps, ServiceAccounts, EndpointSlices and LimitRanges on demand.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use http::StatusCode;
use k8s_openapi::api::core::v1::{ConfigMap, LimitRange, Secret, ServiceAccount};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::api::{GetParams, ListParams, ObjectList, PostParams};
use kube::client::Body;
use kube::core::{Request, request};
use kube::{Client, Resource, ResourceExt};
use neap_api::keys::RESPONSE_BODY;
use neap_api::validate::{NamespaceDefaults, is_object_name};
use neap_cluster::{ConfigData, ConfigKind, ConfigReader, ReadError};
use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, timeout};

use crate::{DEFAULT_RETRY_AFTER, retry_after, status_message};

/// Timeout of one request.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Reads from the API server at each call, without a cache. It sends nothing while the server has asked for a pause.
#[derive(Clone)]
pub struct KubeReader {
    client: Client,
    throttled_until: Arc<Mutex<Instant>>,
}

impl KubeReader {
    /// Creates a reader.
    pub fn new(client: Client) -> Self {
        Self {
            client,
            throttled_until: Arc::new(Mutex::new(Instant::now())),
        }
    }

    /// Returns the LimitRanges of a namespace, which define default requests of containers. At most 100 are read.
    ///
    /// # Errors
    /// [`ReadError`].
    pub async fn limit_ranges(&self, namespace: &str) -> Result<Vec<LimitRange>, ReadError> {
        self.list("LimitRange", namespace, ListParams::default())
            .await
    }

    /// Lists at most 100 objects.
    async fn list<K>(
        &self,
        kind: &'static str,
        namespace: &str,
        params: ListParams,
    ) -> Result<Vec<K>, ReadError>
    where
        K: Resource<DynamicType = ()> + Clone + DeserializeOwned,
    {
        let request = requests_for::<K>(namespace).list(&params.limit(100));
        let list: Result<ObjectList<K>, _> = self.send(request).await;
        list.map(|list| list.items)
            .map_err(|failure| failure.of(kind, namespace, "*"))
    }

    async fn get<K>(
        &self,
        kind: &'static str,
        namespace: &str,
        name: &str,
    ) -> Result<Option<K>, ReadError>
    where
        K: Resource<DynamicType = ()> + DeserializeOwned,
    {
        // Tenants choose the name, and it becomes part of a path.
        if !is_object_name(name) {
            return Ok(None);
        }
        let request = requests_for::<K>(namespace).get(name, &GetParams::default());
        match self.send(request).await {
            Ok(object) => Ok(Some(object)),
            Err(Failure::NotFound(_)) => Ok(None),
            Err(failure) => Err(failure.of(kind, namespace, name)),
        }
    }

    /// Sends a request itself, because the errors of the client's own methods lack the header Retry-After.
    async fn send<T: DeserializeOwned>(
        &self,
        request: Result<http::Request<Vec<u8>>, request::Error>,
    ) -> Result<T, Failure> {
        let request = request.map_err(Failure::other)?.map(Body::from);
        self.wait_while_throttled().await?;
        let exchange = async {
            let (parts, body) = self.client.send(request).await?.into_parts();
            Ok::<_, kube::Error>((parts, body.collect_bytes().await?))
        };
        let (parts, bytes) = timeout(TIMEOUT, Box::pin(exchange))
            .await
            .map_err(|_| Failure::Other(format!("no response within {} s", TIMEOUT.as_secs())))?
            .map_err(Failure::other)?;
        if parts.status.is_success() {
            // The errors of serde quote values.
            return serde_json::from_slice(&bytes)
                .map_err(|_| Failure::other("the response is not such an object"));
        }
        let is_throttled = parts.status == StatusCode::TOO_MANY_REQUESTS;
        if let Some(pause) =
            retry_after(&parts.headers).or(is_throttled.then_some(DEFAULT_RETRY_AFTER))
        {
            let mut until = self.throttled_until.lock();
            *until = (Instant::now() + pause).max(*until);
        }
        let message = status_message(&bytes).unwrap_or_else(|| parts.status.to_string());
        Err(match parts.status {
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => Failure::Forbidden(message),
            StatusCode::NOT_FOUND => Failure::NotFound(message),
            _ => Failure::Other(message),
        })
    }

    /// Waits for the end of a short pause. Fails during a long one.
    async fn wait_while_throttled(&self) -> Result<(), Failure> {
        let pause = self.throttled_until.lock().duration_since(Instant::now());
        if pause > TIMEOUT {
            return Err(Failure::other("the API server has asked for a pause"));
        }
        if !pause.is_zero() {
            sleep(pause).await;
        }
        Ok(())
    }
}

fn requests_for<K: Resource<DynamicType = ()>>(namespace: &str) -> Request {
    Request::new(K::url_path(&(), Some(namespace)))
}

/// Why a request failed, with the reason in words.
enum Failure {
    NotFound(String),
    Forbidden(String),
    Other(String),
}

impl Failure {
    fn other(reason: impl ToString) -> Self {
        Self::Other(reason.to_string())
    }

    fn of(self, kind: &'static str, namespace: &str, name: &str) -> ReadError {
        let (namespace, name) = (namespace.to_owned(), name.to_owned());
        match self {
            Self::Forbidden(reason) => ReadError::Forbidden {
                kind,
                namespace,
                name,
                reason: if kind == "Secret" {
                    format!("{reason} (see rbac.secrets of the chart)")
                } else {
                    reason
                },
            },
            Self::NotFound(reason) | Self::Other(reason) => ReadError::Unreachable {
                kind,
                namespace,
                name,
                reason,
            },
        }
    }
}

impl ConfigReader for KubeReader {
    fn container_defaults<'a>(
        &'a self,
        namespace: &'a str,
    ) -> BoxFuture<'a, Result<NamespaceDefaults, ReadError>> {
        Box::pin(async move { Ok(self.limit_ranges(namespace).await?.iter().collect()) })
    }

    fn read<'a>(
        &'a self,
        kind: ConfigKind,
        namespace: &'a str,
        name: &'a str,
    ) -> BoxFuture<'a, Result<Option<ConfigData>, ReadError>> {
        Box::pin(async move {
            Ok(match kind {
                ConfigKind::Secret => self.get("Secret", namespace, name).await?.map(secret_data),
                ConfigKind::ConfigMap => self
                    .get("ConfigMap", namespace, name)
                    .await?
                    .map(config_map_data),
                ConfigKind::ServiceAccount => self
                    .get("ServiceAccount", namespace, name)
                    .await?
                    .map(annotations),
            })
        })
    }

    fn endpoints<'a>(
        &'a self,
        namespace: &'a str,
        service: &'a str,
    ) -> BoxFuture<'a, Result<Vec<IpAddr>, ReadError>> {
        Box::pin(async move {
            let params =
                ListParams::default().labels(&format!("kubernetes.io/service-name={service}"));
            Ok(ready_addresses(
                &self.list("EndpointSlice", namespace, params).await?,
            ))
        })
    }

    fn create_token<'a>(
        &'a self,
        namespace: &'a str,
        name: &'a str,
        audience: &'a str,
        lifetime: Duration,
    ) -> BoxFuture<'a, Result<String, ReadError>> {
        Box::pin(async move {
            let kind = "a token of ServiceAccount";
            let request = json!({
                "apiVersion": "authentication.k8s.io/v1",
                "kind": "TokenRequest",
                "spec": {"audiences": [audience], "expirationSeconds": lifetime.as_secs()},
            });
            let request = requests_for::<ServiceAccount>(namespace).create_subresource(
                "token",
                name,
                &PostParams::default(),
                request.to_string().into_bytes(),
            );
            let created: Value = self
                .send(request)
                .await
                .map_err(|failure| failure.of(kind, namespace, name))?;
            Ok(created["status"]["token"]
                .as_str()
                .unwrap_or_default()
                .to_owned())
        })
    }

    fn response_bodies<'a>(
        &'a self,
        namespace: &'a str,
        name: &'a str,
    ) -> BoxFuture<'a, Result<Option<ConfigData>, ReadError>> {
        Box::pin(async move {
            let config_map: Option<ConfigMap> = self.get("ConfigMap", namespace, name).await?;
            let is_public = |map: &ConfigMap| {
                map.labels()
                    .get(RESPONSE_BODY)
                    .is_some_and(|value| value == "true")
            };
            Ok(config_map.filter(is_public).map(config_map_data))
        })
    }
}

/// A pod can be in several slices, and in a dual-stack Service it has an address of each family. It is returned once.
fn ready_addresses(slices: &[EndpointSlice]) -> Vec<IpAddr> {
    let addresses: BTreeSet<IpAddr> = slices
        .iter()
        .flat_map(|slice| slice.endpoints.iter().flatten())
        .filter(|endpoint| {
            endpoint.conditions.as_ref().and_then(|state| state.ready) != Some(false)
        })
        .filter_map(|endpoint| endpoint.addresses.first()?.parse().ok())
        .collect();
    let has_ipv4 = addresses.iter().any(IpAddr::is_ipv4);
    addresses
        .into_iter()
        .filter(|address| address.is_ipv4() == has_ipv4)
        .collect()
}

fn secret_data(secret: Secret) -> ConfigData {
    let data = secret.data.into_iter().flatten();
    data.map(|(key, value)| (key, value.0)).collect()
}

fn annotations(account: ServiceAccount) -> ConfigData {
    let annotations = account.metadata.annotations.into_iter().flatten();
    annotations
        .map(|(key, value)| (key, value.into_bytes()))
        .collect()
}

fn config_map_data(config_map: ConfigMap) -> ConfigData {
    let text = config_map.data.into_iter().flatten();
    let binary = config_map.binary_data.into_iter().flatten();
    text.map(|(key, value)| (key, value.into_bytes()))
        .chain(binary.map(|(key, value)| (key, value.0)))
        .collect()
}

#[cfg(test)]
mod tests {
    use http::Method;
    use neap_fakes::{ApiServer, status};

    use super::*;

    #[tokio::test]
    async fn a_secret_is_read_again_by_each_call() {
        let (api, client) = ApiServer::new();
        let reader = KubeReader::new(client);
        let path = "/api/v1/namespaces/db/secrets/mysql";
        let secret = |value: &str| json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "mysql"}, "data": {"password": value}});
        api.get(path, secret("b25l"));
        assert_eq!(
            reader
                .read(ConfigKind::Secret, "db", "mysql")
                .await
                .unwrap()
                .unwrap()
                .get("password")
                .unwrap(),
            b"one"
        );
        api.get(path, secret("dHdv"));
        assert_eq!(
            reader
                .read(ConfigKind::Secret, "db", "mysql")
                .await
                .unwrap()
                .unwrap()
                .get("password")
                .unwrap(),
            b"two"
        );
        assert!(
            reader
                .read(ConfigKind::Secret, "db", "other")
                .await
                .unwrap()
                .is_none()
        );
        api.handle(Method::GET, path, |_| {
            (
                403,
                vec![],
                status(403, "Forbidden", "secrets \"mysql\" is forbidden"),
            )
        });
        let error = reader
            .read(ConfigKind::Secret, "db", "mysql")
            .await
            .unwrap_err();
        assert_eq!(
            error.to_string(),
            "not allowed to read Secret db/mysql: secrets \"mysql\" is forbidden (see rbac.secrets of the chart)"
        );
    }

    #[tokio::test(start_paused = true)]
    async fn nothing_is_read_while_the_server_asks_for_a_pause() {
        let (api, client) = ApiServer::new();
        let reader = KubeReader::new(client);
        let path = "/api/v1/namespaces/db/secrets/mysql";
        // Priority and fairness answers without a Status.
        api.handle(Method::GET, path, |_| {
            (
                429,
                vec![("retry-after", "30".to_owned())],
                json!("Too many requests"),
            )
        });
        let started = Instant::now();
        reader
            .read(ConfigKind::Secret, "db", "mysql")
            .await
            .unwrap_err();
        assert_eq!(
            reader
                .read(ConfigKind::Secret, "db", "mysql")
                .await
                .unwrap_err()
                .to_string(),
            "cannot read Secret db/mysql: the API server has asked for a pause"
        );
        assert_eq!(api.count(path), 1);
        sleep(Duration::from_secs(28)).await;
        assert_eq!(
            reader
                .read(ConfigKind::Secret, "db", "other")
                .await
                .unwrap(),
            None
        );
        assert_eq!(started.elapsed().as_secs(), 30);
    }

    #[tokio::test]
    async fn a_token_is_requested_for_one_audience() {
        let (api, client) = ApiServer::new();
        let path = "/api/v1/namespaces/shop/serviceaccounts/reader/token";
        api.post(path, json!({"status": {"token": "t"}}));
        let (reader, lifetime) = (KubeReader::new(client), Duration::from_secs(600));
        assert_eq!(
            reader
                .create_token("shop", "reader", "vault", lifetime)
                .await
                .unwrap(),
            "t"
        );
        assert_eq!(
            api.last(path).body["spec"],
            json!({"audiences": ["vault"], "expirationSeconds": 600})
        );
    }

    #[tokio::test]
    async fn a_config_map_has_text_and_binary_data() {
        let (api, client) = ApiServer::new();
        api.get(
            "/api/v1/namespaces/db/configmaps/settings",
            json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "settings"},
                   "data": {"host": "mysql.db"}, "binaryData": {"blob": "AAE="}}),
        );
        let data = KubeReader::new(client)
            .read(ConfigKind::ConfigMap, "db", "settings")
            .await
            .unwrap()
            .unwrap();
        assert_eq!(data.get("host").unwrap(), b"mysql.db");
        assert_eq!(data.get("blob").unwrap(), &[0, 1]);
    }

    #[test]
    fn each_ready_pod_of_a_service_has_one_address() {
        let slices = [
            ("10.0.0.1", true),
            ("10.0.0.1", true),
            ("fd00::1", true),
            ("10.0.0.2", false),
        ]
        .map(|(address, ready)| {
            let slice =
                json!({"endpoints": [{"addresses": [address], "conditions": {"ready": ready}}]});
            serde_json::from_value(slice).unwrap()
        });
        assert_eq!(ready_addresses(&slices), [IpAddr::from([10, 0, 0, 1])]);
    }
}
