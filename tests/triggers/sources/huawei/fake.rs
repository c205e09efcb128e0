//! A fake of Huawei's Cloud Eye.

use aws_lc_rs::digest::{SHA256, digest};
use neap_connect::encoding::hmac_sha256;
use serde_json::json;

use crate::fakes::{Reply, Request, SECRET, admit, reply};

pub(crate) fn cloud_eye(request: &Request) -> Reply {
    let hash = |text: &str| hex::encode(digest(&SHA256, text.as_bytes()));
    let part = |name| {
        request
            .header("authorization")
            .split([' ', ','])
            .find_map(|part| part.strip_prefix(name))
            .unwrap_or_default()
    };
    let names = part("SignedHeaders=");
    let mut lines = vec![
        "POST".to_owned(),
        request.decoded_path() + "/",
        String::new(),
    ];
    lines.extend(
        names
            .split(';')
            .map(|name| format!("{name}:{}", request.header(name))),
    );
    lines.extend([String::new(), names.to_owned(), hash(&request.body)]);
    let text = [
        "SDK-HMAC-SHA256",
        request.header("x-sdk-date"),
        &hash(&lines.join("\n")),
    ]
    .join("\n");
    admit(part("Signature=") == hex::encode(hmac_sha256(SECRET.as_bytes(), &text)))?;
    request.require_path("/V1.0/shop/batch-query-metric-data")?;
    reply(json!({"metrics": [{"datapoints": [{"average": 7}]}]}))
}
