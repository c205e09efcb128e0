//! The `mssql` trigger: the result of a query of SQL Server.

mod browser;
mod connection_string;
mod ntlm;
mod packets;
mod requests;
mod responses;

use neap_connect::identity::Tokens;
use neap_connect::{
    Connector, FieldError, PollError, Server, ServerStream, TlsFiles, TlsOptions, first_available,
};
use neap_triggers::TriggerConfig;
use neap_triggers::driver::{BuildResult, Measured, Metric, Pools, TriggerBuilder};
use neap_triggers::metadata::{Field, Origin, Settings};

use self::packets::{BATCH, LOGIN, PRELOGIN, SSPI, exchange};
use self::requests::{ENCRYPTION, FEDERATED_LOGIN, LoginMethod, NO_ENCRYPTION};
use self::responses::{Outcome, option};
use crate::cell;
use crate::connection_url::{ConnectionUrl, FIELD};

pub(crate) const NAME: &str = "mssql";

const FIELDS: &[Field] = &[
    Field::text("connectionString").from(&[Origin::Auth, Origin::Env]),
    Field::text("username").from(&[Origin::Auth, Origin::Metadata]),
    Field::text("password").from(&[Origin::Auth, Origin::Env]),
    Field::text("host").from(&[Origin::Auth, Origin::Metadata]),
    Field::integer("port").from(&[Origin::Auth, Origin::Metadata]),
    Field::text("database").from(&[Origin::Auth, Origin::Metadata]),
    Field::text("query").required(),
    Field::float("targetValue").required(),
    Field::float("activationTargetValue"),
];

const DEFAULT_PORT: u16 = 1_433;

pub(crate) fn build(config: &TriggerConfig, pools: &Pools<ServerStream>) -> BuildResult {
    let mut trigger = TriggerBuilder::new(NAME, config, &[FIELDS]);
    trigger.require_either("host", FIELD);
    trigger.require_target("targetValue");
    trigger.check_result(&config.uses_azure_identity());
    let metric = Metric {
        name: config.metric_name(NAME),
        target: "targetValue",
        activation: Some("activationTargetValue"),
    };
    let query_fields = ["query", "targetValue", "activationTargetValue"];
    trigger.polled(metric, |settings| {
        pools.query(config, &query_fields, Database::new(config, settings)?)
    })
}

struct Database {
    url: ConnectionUrl,
    servers: Vec<Server>,
    needs_tls: bool,
    /// `encrypt=strict`: TLS begins before the first packet, as in TDS 8.
    is_strict: bool,
    tokens: Option<Tokens>,
    batch: Vec<u8>,
}

impl Database {
    fn new(config: &TriggerConfig, settings: &Settings) -> Result<Self, FieldError> {
        let url = connection_string::read(settings)?;
        let tokens = config
            .uses_azure_identity()?
            .then(|| config.azure_tokens("https://database.windows.net", "*.database.windows.net"))
            .transpose()?;
        let encrypt = url.option(&["encrypt"]).map(str::to_lowercase);
        let needs_tls = tokens.is_some()
            || match encrypt.as_deref() {
                Some("disable" | "optional") => false,
                Some("mandatory" | "strict") => true,
                _ => url.flag(&["encrypt"])? == Some(true),
            };
        let is_strict = encrypt.as_deref() == Some("strict");
        let trusts_anybody = !is_strict
            && url
                .flag(&["trustservercertificate", "trust server certificate"])?
                .unwrap_or(!needs_tls);
        let files = TlsFiles {
            ca: url.file(config, &["certificate"])?,
            ..TlsFiles::default()
        };
        let tls = (encrypt.as_deref() != Some("disable")).then(|| TlsOptions {
            files: Some(files.into()),
            ..TlsOptions::insecure_if(trusts_anybody)
        });
        let port = match settings.integer("port") {
            0 => DEFAULT_PORT,
            port => port
                .try_into()
                .map_err(|_| settings.invalid("port", "it must be from 1 to 65535"))?,
        };
        Ok(Self {
            servers: url.servers(NAME, config, port, tls)?,
            url,
            needs_tls,
            is_strict,
            tokens,
            batch: requests::batch(settings.text("query")),
        })
    }

    /// Returns the name that the certificate must have. One with a wildcard only repeats the domain of the host.
    fn certified_name<'a>(&'a self, server: &'a Server) -> &'a str {
        self.url
            .option(&["hostnameincertificate", "host name in certificate"])
            .filter(|name| !name.is_empty() && !name.starts_with('*'))
            .unwrap_or(&server.host)
    }

    /// Connects and agrees on TLS. Returns the options of the server too.
    async fn greet(&self, server: &Server) -> Result<(ServerStream, Vec<u8>), PollError> {
        let name = self.certified_name(server);
        let mut stream = server.connect_without_tls().await?;
        let mut tls = server.tls.as_deref();
        if let Some(tls) = tls.take_if(|_| self.is_strict) {
            stream = stream.start_tls(name, tls, true).await?;
        }
        let request = requests::prelogin(tls.is_some(), self.tokens.is_some());
        let offer = exchange(&mut stream, PRELOGIN, &request).await?;
        match tls.filter(|_| option(&offer, ENCRYPTION) != Some(NO_ENCRYPTION)) {
            Some(tls) => Ok((packets::start_tls(stream, name, tls).await?, offer)),
            None if self.needs_tls && !self.is_strict => Err(PollError::Tls {
                source_name: NAME,
                reason: "one side has no TLS; check the option encrypt",
            }),
            None => Ok((stream, offer)),
        }
    }

    /// `name` is the host, and after a redirect perhaps an instance.
    async fn log_in(
        &self,
        server: &Server,
        name: &str,
    ) -> Result<(ServerStream, Outcome), PollError> {
        let (mut stream, offer) = self.greet(server).await?;
        let account = ntlm::Account::new(&self.url.user, &self.url.password);
        let method = if let Some(tokens) = &self.tokens {
            // With tokens, `greet` insists on TLS.
            let is_verified = self.certified_name(server) == server.host
                && server
                    .tls
                    .as_deref()
                    .is_some_and(TlsOptions::trusts_only_system);
            let token = tokens
                .token_for(&server.host, server.port, is_verified)
                .await?;
            LoginMethod::Token(requests::token_extension(
                &token,
                option(&offer, FEDERATED_LOGIN) == Some(1),
            ))
        } else if account.is_some() {
            LoginMethod::Windows(ntlm::negotiate())
        } else {
            LoginMethod::Password
        };
        let request = requests::login(&self.url, name, method)?;
        let mut outcome = Outcome::of(&exchange(&mut stream, LOGIN, &request).await?)?;
        if let Some((account, challenge)) = account.zip(outcome.challenge.take()) {
            outcome = Outcome::of(
                &exchange(&mut stream, SSPI, &account.authenticate(&challenge)?).await?,
            )?;
        }
        Ok((stream, outcome))
    }

    /// The gateways of Azure refer a client to the server of its database.
    async fn connect_to(&self, server: &Server) -> Result<ServerStream, PollError> {
        let mut server = server.clone();
        if let Some(instance) = &self.url.instance {
            server.port = browser::port_of(&server, instance).await?;
        }
        let (mut stream, mut outcome) = self.log_in(&server, &server.host).await?;
        if let Some((name, port)) = outcome.redirect.take() {
            let next = name
                .split('\\')
                .next()
                .and_then(|host| server.at(host))
                .ok_or_else(|| stream.invalid("it refers to an invalid host"))?;
            (stream, outcome) = self.log_in(&Server { port, ..next }, &name).await?;
        }
        if !outcome.is_logged_in {
            return Err(stream.invalid("it does not confirm the login"));
        }
        Ok(stream)
    }
}

impl Connector for Database {
    type Connection = ServerStream;
    type Value = Measured;

    async fn connect(&self) -> Result<ServerStream, PollError> {
        first_available(&self.servers, |server| self.connect_to(server)).await
    }

    async fn query(&self, stream: &mut ServerStream) -> Result<Measured, PollError> {
        let outcome = Outcome::of(&exchange(stream, BATCH, &self.batch).await?)?;
        Ok(cell::measured(outcome.value))
    }

    fn is_reusable(stream: &ServerStream) -> bool {
        stream.is_reusable()
    }
}
