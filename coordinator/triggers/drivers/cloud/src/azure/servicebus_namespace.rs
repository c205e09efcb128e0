//! Access to a namespace of Service Bus or Event Hubs: with a connection string, or the workload identity.

use base64::prelude::{BASE64_STANDARD, Engine};
use futures::future::BoxFuture;
use jiff::Timestamp;
use neap_connect::encoding::{escape, hmac_sha256};
use neap_connect::{Authorizer, FieldError, Http, PollError, Recipients, secret_header};
use neap_triggers::TriggerConfig;
use neap_triggers::metadata::{Settings, parse_bool};
use reqwest::header::AUTHORIZATION;
use reqwest::{Request, Url};

use super::Endpoint;
use super::connection_string::ConnectionString;

/// Lifetime of a signature in seconds. Azure allows for clocks that differ by 15 minutes.
const SIGNATURE_LIFETIME: i64 = 1_200;

/// Returns the domain of namespaces in the trigger's cloud.
pub(super) fn domain(config: &TriggerConfig) -> Result<String, FieldError> {
    config.azure_property("endpointSuffix", |cloud| cloud.service_bus.to_owned())
}

/// Returns the endpoint in `connection`, or that of `namespace` with tokens for `resource`.
pub(super) fn endpoint(
    http: Http,
    resource: &str,
    namespace: &str,
    config: &TriggerConfig,
    settings: &Settings,
) -> Result<Endpoint, FieldError> {
    if config.uses_azure_identity()? {
        // No host is trusted by default. Azure Relay has the same domain, and passes requests to its customers.
        let tokens = config.azure_tokens(resource, "")?;
        let url = format!("https://{namespace}.{}", domain(config)?);
        return Ok(Endpoint {
            http: http.with_authorizer(tokens),
            url,
        });
    }
    let connection = ConnectionString::of(settings, "connection");
    let address = Url::parse(connection.require("Endpoint")?).map_err(|_| {
        FieldError::redacted(
            "connection",
            "its Endpoint must be a URL such as sb://NAME.servicebus.windows.net/",
        )
    })?;
    let scheme = match connection
        .get("UseDevelopmentEmulator")
        .and_then(parse_bool)
    {
        Some(true) => "http",
        _ => "https",
    };
    let http = match connection.get("SharedAccessSignature") {
        Some(signature) => http.with_header(AUTHORIZATION, secret_header("connection", signature)?),
        None => http.with_authorizer(SharedAccessKey {
            name: connection.require("SharedAccessKeyName")?.to_owned(),
            key: connection.require("SharedAccessKey")?.to_owned(),
        }),
    };
    Ok(Endpoint {
        http,
        url: format!("{scheme}://{}", address.authority()),
    })
}

struct SharedAccessKey {
    name: String,
    key: String,
}

impl Authorizer for SharedAccessKey {
    fn authorize<'a>(
        &'a self,
        request: &'a mut Request,
        now: Timestamp,
    ) -> BoxFuture<'a, Result<(), PollError>> {
        Box::pin(async move {
            let mut resource = request.url().clone();
            resource.set_query(None);
            let resource = escape(resource.as_str()).to_lowercase();
            let expiry = now.as_second() + SIGNATURE_LIFETIME;
            let signature = hmac_sha256(self.key.as_bytes(), &format!("{resource}\n{expiry}"));
            let (signature, name) = (
                escape(&BASE64_STANDARD.encode(signature)),
                escape(&self.name),
            );
            let value = format!(
                "SharedAccessSignature sr={resource}&sig={signature}&se={expiry}&skn={name}"
            );
            request
                .headers_mut()
                .insert(AUTHORIZATION, secret_header("connection", &value)?);
            Ok(())
        })
    }

    fn recipients(&self) -> Option<&Recipients> {
        None
    }
}
