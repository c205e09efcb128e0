//! Fakes of the services of AWS that give pods their keys. The ID of a key is the name of its role. The tests with moto
//! check signatures.

use axum::response::IntoResponse;
use serde_json::json;

use crate::fakes::metrics::instant_vector;
use crate::fakes::{POD_TOKEN, Reply, Request, admit, reply};

const EXPIRY: &str = "2100-01-01T00:00:00Z";

fn is_signed_by(request: &Request, role: &str, service: &str) -> bool {
    let header = request.header("authorization");
    header.contains(&format!("Credential={role}/"))
        && header.contains(&format!("/eu-west-1/{service}/aws4_request"))
        && request.header("x-amz-security-token") == "session"
}

/// The role `chained` trusts the role `neap`. The others trust the pod.
pub(crate) fn sts(request: &Request) -> Reply {
    let arn = request.form("RoleArn");
    let role = arn.rsplit('/').next().unwrap();
    admit(match (request.form("Action").as_str(), role) {
        ("AssumeRoleWithWebIdentity", "neap" | "direct") => {
            request.form("WebIdentityToken") == POD_TOKEN
        }
        ("AssumeRole", "chained") => {
            is_signed_by(request, "neap", "sts") && request.form("ExternalId") == "shop"
        }
        _ => false,
    })?;
    let keys = format!(
        "<Credentials><AccessKeyId>{role}</AccessKeyId><SecretAccessKey>s</SecretAccessKey>\
         <SessionToken>session</SessionToken><Expiration>{EXPIRY}</Expiration></Credentials>"
    );
    Ok(keys.into_response())
}

pub(crate) fn pod_identity_agent(request: &Request) -> Reply {
    admit(request.header("authorization") == POD_TOKEN)?;
    own_keys()
}

/// Has only version 2, which needs a session.
pub(crate) fn instance_metadata(request: &Request) -> Reply {
    if request.head.method == "PUT"
        && !request
            .header("x-aws-ec2-metadata-token-ttl-seconds")
            .is_empty()
    {
        request.require_path("/latest/api/token")?;
        return Ok("session".into_response());
    }
    admit(request.header("x-aws-ec2-metadata-token") == "session")?;
    if request.decoded_path() == "/latest/meta-data/iam/security-credentials/" {
        return Ok("nodes".into_response());
    }
    request.require_path("/latest/meta-data/iam/security-credentials/nodes")?;
    own_keys()
}

fn own_keys() -> Reply {
    reply(
        json!({"AccessKeyId": "neap", "SecretAccessKey": "s", "Token": "session", "Expiration": EXPIRY}),
    )
}

/// Admits the role that the path begins with.
pub(crate) fn prometheus(request: &Request) -> Reply {
    admit(is_signed_by(request, request.path()[0], "aps"))?;
    instant_vector(7)
}
