//! Fakes of Entra ID and of services that accept its tokens. A token is the scope that it is for.

use aws_lc_rs::hmac;
use axum::response::IntoResponse;
use base64::prelude::{BASE64_STANDARD, Engine};
use neap_units::clock::{Clock, SystemClock};
use serde_json::json;

use crate::fakes::metrics::instant_vector;
use crate::fakes::{POD_TOKEN, Reply, Request, SECRET, admit, jwt, parameter, reply};

pub(crate) fn entra(request: &Request) -> Reply {
    let is_pod = request.form("client_assertion") == POD_TOKEN
        && request
            .form("client_assertion_type")
            .ends_with(":jwt-bearer");
    admit(match request.form("client_id").as_str() {
        "neap" => is_pod || request.form("client_secret") == SECRET,
        // As long as the token of a member of many groups.
        "long" if is_pod => {
            return reply(json!({"access_token": "0123456789".repeat(1_000), "expires_in": 3599}));
        }
        client => has_certificate(client, &request.form("client_assertion")),
    })?;
    reply(json!({"access_token": request.form("scope"), "expires_in": 3599}))
}

/// The ID of an application with a certificate is the thumbprint of that.
fn has_certificate(client: &str, assertion: &str) -> bool {
    jwt::verify(assertion).is_some_and(|claims| {
        claims["aud"] == "https://login.microsoftonline.com/tenant/oauth2/v2.0/token"
            && claims["sub"] == client
            && jwt::header(assertion)["x5t"] == client
    })
}

pub(crate) fn key_vault(request: &Request) -> Reply {
    let domain = request.header("host").trim_start_matches("shop.");
    admit(request.bearer() == format!("https://{domain}/.default"))?;
    reply(json!({"value": request.head.uri.path()}))
}

pub(crate) fn prometheus(request: &Request) -> Reply {
    admit(request.bearer() == "https://prometheus.monitor.azure.com/.default")?;
    instant_vector(7)
}

pub(crate) fn queue(request: &Request) -> Reply {
    admit(request.bearer() == "https://storage.azure.com/.default")?;
    Ok([("x-ms-approximate-messages-count", "7")].into_response())
}

pub(crate) fn rabbitmq(request: &Request) -> Reply {
    admit(request.bearer() == "api://rabbit/.default")?;
    reply(json!({"messages": 7}))
}

/// Has the queue `orders`, and the topic `events` with the subscription `mail`. Lists have `e0` to `e149`, each with as
/// many messages as its number.
pub(crate) fn service_bus(request: &Request) -> Reply {
    admit(
        request.bearer() == "https://servicebus.azure.net/.default"
            || has_signature(request) == Some(true),
    )?;
    let xml = match request.path()[..] {
        ["orders"] => entry("orders", 7),
        ["events", "subscriptions", "mail"] => entry("mail", 3),
        ["$Resources", "queues"] | ["events", "subscriptions"] => {
            let [skip, top] = ["$skip", "$top"].map(|name| request.query(name).parse().unwrap());
            let entries: String = (skip..150)
                .take(top)
                .map(|number| entry(&format!("e{number}"), number))
                .collect();
            format!("<feed><title>Entities</title>{entries}</feed>")
        }
        _ => r#"<feed><title type="text">Publicly Listed Services</title></feed>"#.to_owned(),
    };
    Ok(xml.into_response())
}

fn entry(name: &str, active: usize) -> String {
    format!(
        r#"<entry xmlns="http://www.w3.org/2005/Atom"><title type="text">{name}</title><content type="application/xml">
             <QueueDescription><MessageCount>999</MessageCount><CountDetails xmlns:d2p1="urn:servicebus">
               <d2p1:ActiveMessageCount>{active}</d2p1:ActiveMessageCount>
               <d2p1:DeadLetterMessageCount>99</d2p1:DeadLetterMessageCount>
             </CountDetails></QueueDescription>
           </content></entry>"#
    )
}

fn has_signature(request: &Request) -> Option<bool> {
    let token = request
        .header("authorization")
        .strip_prefix("SharedAccessSignature ")?;
    let resource = token.split('&').find_map(|part| part.strip_prefix("sr="))?;
    let expiry: i64 = parameter(token, "se").parse().ok()?;
    let key = hmac::Key::new(hmac::HMAC_SHA256, SECRET.as_bytes());
    let signature = BASE64_STANDARD.decode(parameter(token, "sig")).ok()?;
    hmac::verify(&key, format!("{resource}\n{expiry}").as_bytes(), &signature).ok()?;
    let url = format!(
        "https://{}{}",
        request.header("host"),
        request.head.uri.path()
    )
    .to_lowercase();
    Some(
        url.starts_with(&parameter(token, "sr"))
            && parameter(token, "skn") == "manage"
            && expiry > SystemClock.wall().as_second(),
    )
}
