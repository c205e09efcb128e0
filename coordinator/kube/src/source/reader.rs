//! Reads Secrets, ConfigMaps, ServiceAccounts, EndpointSlices and LimitRanges on demand.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::net::IpAddr;
use std::time::Duration;

use futures::future::BoxFuture;
use k8s_openapi::api::core::v1::{ConfigMap, LimitRange, Secret, ServiceAccount};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::api::{Api, ListParams, PostParams};
use kube::core::NamespaceResourceScope;
use kube::{Client, Resource, ResourceExt};
use neap_api::keys::RESPONSE_BODY;
use neap_api::validate::{NamespaceDefaults, is_object_name};
use neap_cluster::{ConfigData, ConfigReader, ReadError};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

/// Timeout of one request.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Reads from the API server at each call, without a cache.
#[derive(Clone)]
pub struct KubeReader {
    client: Client,
}

impl Debug for KubeReader {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("KubeReader")
    }
}

impl KubeReader {
    /// Creates a reader.
    pub fn new(client: Client) -> Self {
        Self { client }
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
        K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>
            + Clone
            + Debug
            + DeserializeOwned,
    {
        let api: Api<K> = Api::namespaced(self.client.clone(), namespace);
        match tokio::time::timeout(TIMEOUT, api.list(&params.limit(100))).await {
            Ok(Ok(list)) => Ok(list.items),
            Ok(Err(error)) => Err(read_error(kind, namespace, "*", &error)),
            Err(_) => Err(timeout_error(kind, namespace, "*")),
        }
    }

    async fn get<K>(
        &self,
        kind: &'static str,
        namespace: &str,
        name: &str,
    ) -> Result<Option<K>, ReadError>
    where
        K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>
            + Clone
            + Debug
            + DeserializeOwned,
    {
        // Tenants choose the name, and it becomes part of a path.
        if !is_object_name(name) {
            return Ok(None);
        }
        let api: Api<K> = Api::namespaced(self.client.clone(), namespace);
        match tokio::time::timeout(TIMEOUT, api.get_opt(name)).await {
            Ok(Ok(object)) => Ok(object),
            Ok(Err(error)) => Err(read_error(kind, namespace, name, &error)),
            Err(_) => Err(timeout_error(kind, namespace, name)),
        }
    }
}

fn read_error(kind: &'static str, namespace: &str, name: &str, error: &kube::Error) -> ReadError {
    let (namespace, name) = (namespace.to_owned(), name.to_owned());
    match error {
        kube::Error::Api(status) if matches!(status.code, 401 | 403) => ReadError::Forbidden {
            kind,
            namespace,
            name,
            reason: status.message.clone(),
        },
        error => ReadError::Unreachable {
            kind,
            namespace,
            name,
            reason: error.to_string(),
        },
    }
}

fn timeout_error(kind: &'static str, namespace: &str, name: &str) -> ReadError {
    ReadError::Unreachable {
        kind,
        namespace: namespace.to_owned(),
        name: name.to_owned(),
        reason: format!("no response within {} s", TIMEOUT.as_secs()),
    }
}

impl ConfigReader for KubeReader {
    fn container_defaults<'a>(
        &'a self,
        namespace: &'a str,
    ) -> BoxFuture<'a, Result<NamespaceDefaults, ReadError>> {
        Box::pin(async move { Ok(self.limit_ranges(namespace).await?.iter().collect()) })
    }

    fn secret<'a>(
        &'a self,
        namespace: &'a str,
        name: &'a str,
    ) -> BoxFuture<'a, Result<Option<ConfigData>, ReadError>> {
        Box::pin(async move {
            let secret: Option<Secret> = self.get("Secret", namespace, name).await?;
            Ok(secret.map(|secret| {
                secret
                    .data
                    .into_iter()
                    .flatten()
                    .map(|(key, value)| (key, value.0))
                    .collect()
            }))
        })
    }

    fn config_map<'a>(
        &'a self,
        namespace: &'a str,
        name: &'a str,
    ) -> BoxFuture<'a, Result<Option<ConfigData>, ReadError>> {
        Box::pin(async move {
            let config_map: Option<ConfigMap> = self.get("ConfigMap", namespace, name).await?;
            Ok(config_map.map(data_of))
        })
    }

    fn service_account_annotations<'a>(
        &'a self,
        namespace: &'a str,
        name: &'a str,
    ) -> BoxFuture<'a, Result<Option<ConfigData>, ReadError>> {
        Box::pin(async move {
            let account: Option<ServiceAccount> =
                self.get("ServiceAccount", namespace, name).await?;
            Ok(account.map(|account| {
                let annotations = account.metadata.annotations.into_iter().flatten();
                annotations
                    .map(|(key, value)| (key, value.into_bytes()))
                    .collect()
            }))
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
            let api: Api<ServiceAccount> = Api::namespaced(self.client.clone(), namespace);
            let params = PostParams::default();
            let creating = api.create_subresource("token", name, &params, &request);
            let created: Value = tokio::time::timeout(TIMEOUT, creating)
                .await
                .map_err(|_| timeout_error(kind, namespace, name))?
                .map_err(|error| read_error(kind, namespace, name, &error))?;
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
            Ok(config_map.filter(is_public).map(data_of))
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

fn data_of(config_map: ConfigMap) -> ConfigData {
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
                .secret("db", "mysql")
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
                .secret("db", "mysql")
                .await
                .unwrap()
                .unwrap()
                .get("password")
                .unwrap(),
            b"two"
        );
        assert!(reader.secret("db", "other").await.unwrap().is_none());
        api.handle(Method::GET, path, |_| {
            (
                403,
                vec![],
                status(403, "Forbidden", "secrets \"mysql\" is forbidden"),
            )
        });
        let error = reader.secret("db", "mysql").await.unwrap_err();
        assert_eq!(
            error.to_string(),
            "not allowed to read Secret db/mysql: secrets \"mysql\" is forbidden"
        );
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
            .config_map("db", "settings")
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
