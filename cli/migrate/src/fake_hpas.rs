//! HPAs in the namespace `shop` of a fake API server.

use http::Method;
use kube::Client;
use neap_client::{Scope, ScopeFlags};
use neap_fakes::ApiServer;
use serde_json::{Value, json};

pub(crate) const HPAS: &str = "/apis/autoscaling/v2/namespaces/shop/horizontalpodautoscalers";

/// The server accepts patches, and does not apply them.
pub(crate) fn serve(hpas: &[Value]) -> (ApiServer, Client) {
    let (server, client) = ApiServer::new();
    server.get(HPAS, json!({"metadata": {}, "items": hpas}));
    for hpa in hpas {
        let path = format!("{HPAS}/{}", hpa["metadata"]["name"].as_str().unwrap());
        let hpa = hpa.clone();
        server.get(&path, hpa.clone());
        server.handle(Method::PATCH, &path, move |_| {
            (200, Vec::new(), hpa.clone())
        });
    }
    (server, client)
}

pub(crate) fn scope(words: &[&str], hpas: bool) -> Scope {
    let words: Vec<String> = words.iter().map(|word| (*word).to_owned()).collect();
    Scope::new(
        &words,
        hpas,
        Some("shop".to_owned()),
        &ScopeFlags::default(),
    )
    .unwrap()
}

/// Returns the annotation and the two policies that a patch sets, and the window for scaling up if it sets that.
pub(crate) fn outline(patch: &Value) -> Value {
    let annotation = patch["metadata"]["annotations"].get("neap.dev/adopt");
    let policy = |direction: &str| &patch["spec"]["behavior"][direction]["selectPolicy"];
    let window = patch.pointer("/spec/behavior/scaleUp/stabilizationWindowSeconds");
    let always = [annotation.unwrap(), policy("scaleUp"), policy("scaleDown")];
    always.into_iter().chain(window).cloned().collect()
}

/// Returns the outlines of all patches that were sent for HPAs.
pub(crate) fn edits(server: &ApiServer) -> Value {
    let sent = server.all(&Method::PATCH).into_iter();
    let sent = sent.filter(|sent| sent.path.starts_with(HPAS));
    sent.map(|sent| outline(&sent.body)).collect()
}
