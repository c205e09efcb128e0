//! Secret stores against fakes. That of AWS is tested with its triggers.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use neap_secret_stores::{
    Lease, Scope, SecretStores, StoreSettings, TokenError, TokenIssuer, secret_refs,
};
use serde_json::{Value, json};

use crate::fakes::{SECRET, key_file};
use crate::support::{Answer, World};

/// A token states whose it is, and for whom.
struct FakeApiServer;

impl TokenIssuer for FakeApiServer {
    fn create_token<'a>(
        &'a self,
        namespace: &'a str,
        name: &'a str,
        audience: &'a str,
        _: Duration,
    ) -> BoxFuture<'a, Result<String, TokenError>> {
        Box::pin(async move { Ok(format!("{namespace}/{name} for {audience}")) })
    }
}

/// Refers to a Secret. Here, the value of a key is its name.
pub(crate) fn from_secret(value: &str) -> Value {
    json!({"valueFrom": {"secretKeyRef": {"name": "login", "key": value}}})
}

fn stores(world: &World) -> SecretStores {
    let settings = StoreSettings {
        file_root: Some(world.directory.path().into()),
        token_audiences: ["shop/reader=vault", "bank/teller=vault"]
            .map(|entry| entry.parse().unwrap())
            .into(),
        ..StoreSettings::default()
    };
    SecretStores::new(world.network(), settings)
}

async fn lease(world: &World, spec: &Value) -> Result<Lease, String> {
    lease_from(&stores(world), spec).await
}

/// Reads the only source of an authentication in the namespace `shop`. One with a file is for the whole cluster.
async fn lease_from(stores: &SecretStores, spec: &Value) -> Result<Lease, String> {
    let typed = serde_json::from_value(spec.clone()).unwrap();
    let scope = Scope {
        namespace: "shop",
        cluster_namespaces: spec["filePath"].is_string().then_some(&[]),
        secrets: secret_refs(&typed)
            .into_iter()
            .map(|secret| (secret, secret.key.clone()))
            .collect(),
        workload_role: None,
        token_issuer: Arc::new(FakeApiServer),
    };
    let leases = stores.read(&typed, &scope).await;
    Ok(leases.map_err(|failed| failed.error.to_string())?.remove(0))
}

/// Returns the values of the parameters in the order of their names.
pub(crate) async fn values(world: &World, spec: &Value) -> Vec<String> {
    let mut parameters = lease(world, spec).await.unwrap().parameters().to_vec();
    parameters.sort();
    parameters.into_iter().map(|(_, value)| value).collect()
}

pub(crate) async fn fails(world: &World, spec: &Value, expected: &str) {
    let error = lease(world, spec).await.expect_err(expected);
    assert!(error.contains(expected), "{spec}: {error}");
}

fn vault(changes: Value) -> Value {
    let mut vault = json!({
        "address": "https://vault.example.com", "namespace": "team", "authentication": "kubernetes",
        "mount": "cluster", "role": "neap", "secrets": password_at("kv/db"),
    });
    vault
        .as_object_mut()
        .unwrap()
        .extend(changes.as_object().unwrap().clone());
    json!({"hashiCorpVault": vault})
}

fn password_at(path: &str) -> Value {
    json!([{"parameter": "a", "path": path, "key": "password"}])
}

async fn skip(seconds: u64) {
    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(seconds)).await;
    tokio::time::resume();
}

#[tokio::test]
async fn vault_has_secrets_of_both_versions_and_certificates_with_their_keys() {
    let world = World::start().await.trusting("vault.example.com");
    let pki = |parameter, key| json!({"parameter": parameter, "path": "pki/issue/client", "key": key, "type": "pki", "pkiData": {"commonName": "neap"}});
    let secrets = json!([
        pki("d", "certificate"),
        {"parameter": "a", "path": "/kv/db", "key": "password"},
        {"parameter": "b", "path": "secret/data/db", "key": "password"},
        pki("c", "ca_chain"),
        pki("e", "private_key"),
    ]);
    let values = values(&world, &vault(json!({"secrets": secrets}))).await;
    assert_eq!(values[..3], ["one", "two", "a\nb"]);
    assert_eq!(values[3], values[4]);
    fails(
        &world,
        &vault(json!({"secrets": [pki("a", "other")]})),
        "under the given key",
    )
    .await;
}

#[tokio::test]
async fn any_vault_gets_the_tokens_of_a_tenant_and_none_of_the_coordinator() {
    let mut world = World::start().await;
    world.variables.insert("VAULT_TOKEN", SECRET.into());
    for authentication in ["token", "kubernetes"] {
        fails(
            &world,
            &vault(json!({"authentication": authentication})),
            "podIdentity.allowedHosts",
        )
        .await;
    }
    assert_eq!(world.fakes.count(""), 0);
    let with_token =
        |token| vault(json!({"authentication": "token", "credential": {"token": token}}));
    assert_eq!(values(&world, &with_token(SECRET)).await, ["one"]);
    fails(&world, &with_token("wrong"), "login: Vault").await;
    assert_eq!(
        values(
            &world,
            &vault(json!({"credential": {"serviceAccountName": "reader"}}))
        )
        .await,
        ["one"]
    );
}

#[tokio::test]
async fn a_trusted_vault_does_not_hand_out_files_or_tokens_of_the_coordinator() {
    let world = World::start().await.trusting("vault.example.com");
    for (changes, expected) in [
        (
            json!({"credential": {"serviceAccount": "/etc/passwd"}}),
            "are not read",
        ),
        (
            json!({"secrets": password_at("auth//token/lookup-self")}),
            "own tokens",
        ),
        (
            json!({"namespace": "auth", "secrets": password_at("token/lookup-self")}),
            "own tokens",
        ),
        (
            json!({"secrets": password_at("auth/x/../token/lookup-self")}),
            "segments",
        ),
        (
            json!({"address": "https://vault.example.com/v1/auth/token/lookup-self?"}),
            "must be a URL",
        ),
        (
            json!({"address": "https://vault.example.com/v1/kv"}),
            "no path",
        ),
    ] {
        fails(&world, &vault(changes), expected).await;
    }
}

#[tokio::test]
async fn a_dynamic_secret_is_replaced_after_half_of_its_lifetime() {
    let world = World::start().await.trusting("vault.example.com");
    let lease = lease(
        &world,
        &vault(json!({"secrets": password_at("database/creds/reader")})),
    )
    .await
    .unwrap();
    for is_due in [false, true] {
        skip(1_800).await;
        // An outage of the event source must not create a user with each poll.
        let outage = neap_connect::PollError::Unresolved {
            source_name: "test",
        };
        assert_eq!(lease.has_changed(Some(&outage)).await, is_due);
    }
    assert_eq!(
        [world.fakes.count("login"), world.fakes.count("renew-self")],
        [1, 1]
    );
}

#[tokio::test]
async fn a_failing_or_unused_source_logs_in_once_and_creates_one_user() {
    let user = json!({"parameter": "a", "path": "database/creds/reader", "key": "password"});
    let second = |path, key| json!([user, {"parameter": "b", "path": path, "key": key}]);
    for (role, secrets, works) in [
        ("neap", second("database/creds/reader", "wrong"), false),
        ("neap", second("kv/missing", "password"), false),
        ("neap", second("kv/forbidden", "password"), false),
        ("not-renewable", second("kv/missing", "password"), false),
        // The trigger is invalid for another reason, and drops the lease. The second secret is read again after 5 min.
        ("neap", second("kv/db", "password"), true),
    ] {
        let world = World::start().await.trusting("vault.example.com");
        let (stores, spec) = (
            stores(&world),
            vault(json!({"role": role, "secrets": secrets})),
        );
        for _ in 0..7 {
            assert_eq!(lease_from(&stores, &spec).await.is_ok(), works, "{spec}");
            skip(60).await;
        }
        let counts = ["login", "database/creds"].map(|path| world.fakes.count(path));
        assert_eq!(counts, [1, 1], "{spec}");
    }
}

#[tokio::test]
async fn a_user_that_the_event_source_keeps_refusing_is_replaced_less_and_less_often() {
    let world = World::start().await.trusting("vault.example.com");
    let spec = vault(json!({"secrets": password_at("database/creds/reader")}));
    let lease = lease(&world, &spec).await.unwrap();
    let refusal = neap_connect::PollError::login("test", "no grant");
    for _ in 0..20 {
        skip(10).await;
        assert!(lease.has_changed(Some(&refusal)).await);
    }
    // At the start, and after 10, 30, 70 and 150 s.
    assert_eq!(world.fakes.count("database/creds"), 5);
}

#[tokio::test]
async fn only_the_tokens_of_own_logins_are_revoked() {
    let world = World::start().await.trusting("vault.example.com");
    let stores = stores(&world);
    let counts = || ["login", "revoke-self"].map(|path| world.fakes.count(path));
    let given = json!({"authentication": "token", "credential": {"token": SECRET}});
    lease_from(&stores, &vault(given)).await.unwrap();
    let forbidden = vault(json!({"secrets": password_at("kv/forbidden")}));
    lease_from(&stores, &forbidden).await.unwrap_err();
    // The role may have got the missing policy, which only a new token would have.
    skip(600).await;
    lease_from(&stores, &forbidden).await.unwrap_err();
    assert_eq!(counts(), [2, 1]);
    stores.run(std::future::ready(())).await;
    assert_eq!(counts(), [2, 2]);
}

#[tokio::test]
async fn a_revocation_is_repeated_after_502() {
    let world = World::start().await.trusting("vault.example.com");
    let stores = stores(&world);
    lease_from(&stores, &vault(json!({}))).await.unwrap();
    let (status, body) = (502, "");
    world.fakes.replace("revoke-self", Answer { status, body });
    stores.run(std::future::ready(())).await;
    assert!(world.fakes.count("revoke-self") > 1);
}

#[tokio::test]
async fn retries_at_vault_stop_during_an_outage() {
    let world = World::start().await.trusting("vault.example.com");
    let stores = stores(&world);
    let (status, body) = (503, "");
    world.fakes.replace("login", Answer { status, body });
    for requests in [3, 4] {
        lease_from(&stores, &vault(json!({}))).await.unwrap_err();
        assert_eq!(world.fakes.count("login"), requests);
        skip(120).await;
    }
}

#[tokio::test]
async fn key_vault_accepts_a_client_secret_or_the_workload_identity() {
    let world = World::start().await;
    let spec = |uri, provider, secret| {
        json!({"azureKeyVault": {
            "vaultUri": uri,
            "podIdentity": {"provider": provider},
            "credentials": {"clientId": "neap", "tenantId": "tenant", "clientSecret": from_secret(secret)},
            "secrets": [{"parameter": "a", "name": "db"}, {"parameter": "b", "name": "db", "version": "2"}],
        }})
    };
    let uri = "https://shop.vault.azure.net/";
    for spec in [spec(uri, "none", SECRET), spec(uri, "azure-workload", "")] {
        assert_eq!(
            values(&world, &spec).await,
            ["/secrets/db", "/secrets/db/2"]
        );
    }
    fails(
        &world,
        &spec(uri, "none", "wrong"),
        "login: Microsoft Entra ID",
    )
    .await;
    fails(
        &world,
        &spec("https://thief.example.com", "azure-workload", ""),
        "podIdentity.allowedHosts",
    )
    .await;
}

#[tokio::test]
async fn google_has_the_secrets_in_the_project_of_the_identity() {
    let world = World::start().await;
    for (provider, project) in [("none", "shop"), ("gcp", "cluster")] {
        let spec = json!({"gcpSecretManager": {
            "podIdentity": {"provider": provider},
            "credentials": {"clientSecret": from_secret(&key_file())},
            "secrets": [{"parameter": "a", "id": "db"}],
        }});
        assert_eq!(
            values(&world, &spec).await,
            [format!(
                "/v1/projects/{project}/secrets/db/versions/latest:access"
            )]
        );
    }
}

#[tokio::test]
async fn tokens_are_only_for_listed_accounts_of_the_own_namespace() {
    let world = World::start().await;
    let spec = |name| json!({"boundServiceAccountToken": [{"parameter": "a", "serviceAccountName": name}]});
    assert_eq!(
        values(&world, &spec("reader")).await,
        ["shop/reader for vault"]
    );
    for name in ["default", "teller"] {
        fails(&world, &spec(name), "authentication.boundTokens").await;
    }
}

#[tokio::test]
async fn a_file_must_be_below_the_root() {
    let world = World::start().await;
    let absolute = world.write("db", r#"{"password": "one"}"#);
    assert_eq!(values(&world, &json!({"filePath": "db"})).await, ["one"]);
    for path in [&absolute, "../db"] {
        fails(&world, &json!({"filePath": path}), "relative path").await;
    }
    fails(&world, &json!({"filePath": "token"}), "JSON object").await;
}

#[tokio::test]
async fn the_variables_of_vault_apply_only_to_a_listed_server() {
    let mut world = World::start().await;
    let ca = world.variables.remove("SSL_CERT_FILE").unwrap();
    world
        .variables
        .extend([("VAULT_CACERT", ca), ("VAULT_NAMESPACE", "team".into())]);
    let spec =
        vault(json!({"namespace": "", "authentication": "token", "credential": {"token": SECRET}}));
    fails(&world, &spec, "TLS: ").await;
    assert_eq!(
        values(&world.trusting("vault.example.com"), &spec).await,
        ["one"]
    );
}

#[tokio::test]
async fn vault_gets_a_limited_time_to_replicate_a_new_token() {
    let world = World::start().await.trusting("vault.example.com");
    let spec = vault(json!({"secrets": password_at("kv/lagging")}));
    assert_eq!(values(&world, &spec).await, ["one"]);
    assert_eq!(
        [world.fakes.count("login"), world.fakes.count("412 ")],
        [1, 1]
    );
    world.fakes.replace(
        "kv/db",
        Answer {
            status: 412,
            body: "",
        },
    );
    fails(&world, &vault(json!({})), "status 412").await;
    assert_eq!(world.fakes.count("kv/db"), 4);
}

const STANDBY: &str = "https://vault-standby.example.com";

#[tokio::test]
async fn a_standby_of_vault_redirects_logins_and_reads() {
    let world = World::start().await;
    let spec = |path: &str| {
        vault(json!({
            "address": STANDBY, "credential": {"serviceAccountName": "reader"}, "secrets": password_at(path),
        }))
    };
    assert_eq!(values(&world, &spec("kv/db")).await, ["one"]);
    for path in [
        "loop",
        "elsewhere",
        &format!("plain/{}", world.fakes.address),
    ] {
        fails(&world, &spec(path), "status 307").await;
    }
}

#[tokio::test]
async fn a_listed_vault_redirects_only_to_listed_hosts() {
    let world = World::start().await.trusting("vault-standby.example.com");
    let spec = vault(json!({"address": STANDBY}));
    fails(&world, &spec, "podIdentity.allowedHosts").await;
    assert_eq!(world.fakes.count("vault.example.com"), 0);
    assert_eq!(
        values(&world.trusting("*.example.com"), &spec).await,
        ["one"]
    );
}

#[tokio::test]
async fn the_address_of_a_key_vault_implies_its_cloud() {
    for (domain, authority) in [
        ("usgovcloudapi.net", "login.microsoftonline.us"),
        ("azure.cn", "login.chinacloudapi.cn"),
    ] {
        let mut world = World::start().await;
        world
            .variables
            .insert("AZURE_AUTHORITY_HOST", format!("https://{authority}/"));
        for provider in ["none", "azure-workload"] {
            let spec = json!({"azureKeyVault": {
                "vaultUri": format!("https://shop.vault.{domain}/"),
                "podIdentity": {"provider": provider},
                "credentials": {"clientId": "neap", "tenantId": "tenant", "clientSecret": from_secret(SECRET)},
                "secrets": [{"parameter": "a", "name": "db"}],
            }});
            assert_eq!(values(&world, &spec).await, ["/secrets/db"]);
        }
        assert_eq!(world.fakes.count(authority), 2);
    }
}
