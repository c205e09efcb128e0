//! Authentication modes of HTTP triggers, as in KEDA.

use neap_connect::identity::{ClientCredentials, Tokens};
use neap_connect::{FieldError, Http, TlsOptions, header_name, secret_header};

use crate::builder::TriggerBuilder;
use crate::config::TriggerConfig;
use crate::metadata::{Field, Kind, Origin, Settings, Value};

const AUTH: &[Origin] = &[Origin::Auth];
const METADATA_OR_AUTH: &[Origin] = &[Origin::Metadata, Origin::Auth];

/// Fields that configure authentication.
pub const AUTH_FIELDS: &[Field] = &[
    Field::list("authModes")
        .or_named(&["authMode"])
        .from(METADATA_OR_AUTH)
        .one_of(&["apiKey", "basic", "tls", "bearer", "custom", "oauth"])
        .at_most_one_of(&["bearer", "basic", "oauth"]),
    Field::text("bearerToken")
        .or_named(&["token"])
        .from(AUTH)
        .secret(),
    Field::text("username").from(AUTH).secret(),
    Field::text("password").from(AUTH).secret(),
    Field::text("cert").from(AUTH).secret(),
    Field::text("key").from(AUTH).secret(),
    Field::text("ca").from(AUTH).secret(),
    Field::text("oauthTokenURI").from(AUTH).secret(),
    Field::list("scopes")
        .or_named(&["scope"])
        .from(AUTH)
        .secret(),
    Field::text("clientID").from(AUTH).secret(),
    Field::text("clientSecret").from(AUTH).secret(),
    Field::new("endpointParams", Kind::Query)
        .from(AUTH)
        .secret(),
    Field::text("customAuthHeader").from(AUTH).secret(),
    Field::text("customAuthValue").from(AUTH).secret(),
    Field::text("apiKey").from(METADATA_OR_AUTH).secret(),
    Field::text("method")
        .from(METADATA_OR_AUTH)
        .or_default("header")
        .one_of(&["header", "query"]),
    Field::text("keyParamName").from(METADATA_OR_AUTH),
];

/// The certificates that [`Settings::tls_options`] returns, for types without [`AUTH_FIELDS`].
pub const CERTIFICATE_FIELDS: &[Field] = &[
    Field::text("ca").from(AUTH),
    Field::text("cert").from(AUTH),
    Field::text("key").from(AUTH),
    Field::text("keyPassword").from(AUTH),
];

/// The fields that each mode requires.
const MODES: [(&str, &[&str]); 6] = [
    ("bearer", &["bearerToken"]),
    ("basic", &["username"]),
    ("tls", &["cert", "key"]),
    ("oauth", &["oauthTokenURI", "clientID"]),
    ("custom", &["customAuthHeader", "customAuthValue"]),
    ("apiKey", &["apiKey"]),
];

/// The `authModes` of a trigger with [`AUTH_FIELDS`].
pub struct HttpAuth(Vec<String>);

impl HttpAuth {
    /// Reads the modes, and requires their fields.
    pub fn check(trigger: &mut TriggerBuilder<'_>) -> Self {
        let auth = Self(trigger.settings.list("authModes").to_vec());
        for (mode, fields) in MODES.iter().filter(|(mode, _)| auth.uses(mode)) {
            trigger.require(
                fields,
                &format!("authentication mode {mode} requires it in the TriggerAuthentication"),
            );
        }
        // As in KEDA, empty scopes are removed only if an authentication mode is set.
        if auth.is_enabled() {
            let mut scopes = trigger.settings.list("scopes").to_vec();
            scopes.retain(|scope| !scope.is_empty());
            trigger.settings.replace("scopes", Value::List(scopes));
        }
        auth
    }

    /// Returns whether any mode is set.
    #[must_use]
    pub fn is_enabled(&self) -> bool {
        !self.0.is_empty()
    }

    /// Returns whether `mode` is set.
    #[must_use]
    pub fn uses(&self, mode: &str) -> bool {
        self.0.iter().any(|enabled| enabled == mode)
    }

    /// Gives `http` the credentials of the mode `bearer`, `basic`, `oauth` or `custom`.
    ///
    /// # Errors
    /// If a field cannot be part of an HTTP header.
    pub fn apply(
        &self,
        http: Http,
        config: &TriggerConfig,
        settings: &Settings,
    ) -> Result<Http, FieldError> {
        if self.uses("bearer") {
            http.with_token("Bearer", "bearerToken", settings.text("bearerToken"))
        } else if self.uses("basic") {
            with_password(http, settings)
        } else if self.uses("oauth") {
            // The metadata must not weaken the connection that carries the client secret.
            let tls = TlsOptions {
                insecure: false,
                ..settings.tls_options()
            };
            Ok(http.with_authorizer(oauth_tokens(config, settings, &tls)?))
        } else if self.uses("custom") {
            let name = header_name("customAuthHeader", settings.text("customAuthHeader"))?;
            Ok(http.with_header(
                name,
                secret_header("customAuthValue", settings.text("customAuthValue"))?,
            ))
        } else {
            Ok(http)
        }
    }
}

/// Gives `http` the fields `username` and `password`.
pub(crate) fn with_password(http: Http, settings: &Settings) -> Result<Http, FieldError> {
    http.with_password(settings.text("username"), settings.text("password"))
}

/// Returns the tokens for the fields `oauthTokenURI`, `clientID`, `clientSecret`, `scopes` and `endpointParams`.
pub(crate) fn oauth_tokens(
    config: &TriggerConfig,
    settings: &Settings,
    tls: &TlsOptions,
) -> Result<Tokens, FieldError> {
    let mut parameters = Vec::new();
    if let Some(Value::Query(query)) = settings.get("endpointParams") {
        for (name, values) in query {
            parameters.extend(values.iter().map(|value| (name.clone(), value.clone())));
        }
    }
    Ok(Tokens::new(ClientCredentials {
        http: config
            .network()
            .issuer(ClientCredentials::SOURCE_NAME, tls)?,
        url: settings.text("oauthTokenURI").to_owned(),
        id: settings.text("clientID").to_owned(),
        secret: settings.text("clientSecret").to_owned(),
        scopes: settings.list("scopes").to_vec(),
        parameters,
    }))
}
