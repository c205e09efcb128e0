//! The real OpenStack, for which CI has no time.

use serde_json::{Value, json};

use crate::fakes::SECRET;
use crate::support::{Row, Scripted, World};

#[tokio::test]
#[ignore = "needs a server: tests/run triggers"]
async fn real_swift() {
    let world = World::start().await;
    let mut keystone = Scripted::start(&world, "openstack/keystone", &[]).await;
    let mut swift = Scripted::start(&world, "openstack/swift", &[&keystone.url]).await;
    let domain = json!({"id": "default"});
    let login = json!({"auth": {
        "identity": {"methods": ["password"], "password": {"user": {"name": "admin", "domain": domain, "password": SECRET}}},
        "scope": {"project": {"name": "admin", "domain": domain}},
    }});
    let session = keystone.post("/v3/auth/tokens", login).await;
    let [user, project]: [String; 2] =
        ["/token/user/id", "/token/project/id"].map(|id| session.json_at(id).unwrap());
    let token = || session.header("x-subject-token").unwrap();
    keystone.client = keystone.client.with_header("x-auth-token", token());
    swift.client = swift.client.with_header("x-auth-token", token());

    let account = format!("/v1/AUTH_{project}");
    let service = keystone
        .post("/v3/services", json!({"service": {"type": "object-store"}}))
        .await;
    let endpoint = json!({"endpoint": {
        "service_id": service.json_at::<Value>("/service/id").unwrap(),
        "interface": "public",
        "region_id": "north",
        "url": format!("{}{account}", swift.url),
    }});
    keystone.post("/v3/endpoints", endpoint).await;
    let application = json!({"application_credential": {"name": "neap", "secret": SECRET}});
    let application = keystone
        .post(
            &format!("/v3/users/{user}/application_credentials"),
            application,
        )
        .await;
    let application: Value = application.json_at("/application_credential/id").unwrap();
    swift.put(&format!("{account}/orders")).await;
    for order in 0..7 {
        swift.put(&format!("{account}/orders/{order}")).await;
    }

    let trigger = world
        .example("openstack-swift")
        .with(json!({"@authURL": keystone.url, "@userID": user, "@projectID": project}));
    trigger.comes_to(7.0).await;
    trigger.reads(json!({"@regionName": "north"}), 7.0).await;
    trigger
        .fails(json!({"@regionName": "south"}), "no public")
        .await;
    Row {
        peer: "real Swift",
        tls: json!({"swiftURL": format!("{}{account}", swift.tls_url)}),
        ..Row::new(&trigger, &swift.relay, "activationObjectCount", "@password")
    }
    .login(
        "application",
        json!({"@userID": "", "@appCredentialID": application, "@appCredentialSecret": SECRET}),
    )
    .check()
    .await;
}
