//! The mechanism `MONGODB-AWS`. The client signs a request, with which the server asks AWS who has signed it.

use base64::prelude::{BASE64_STANDARD, Engine};
use bson::raw::{CStr, cstr};
use bson::spec::BinarySubtype;
use bson::{Binary, RawDocument, RawDocumentBuf, rawdoc};
use neap_connect::identity::aws::{AwsIdentity, AwsKeys, AwsSigner, Region, STS};
use neap_connect::{FieldError, Network, PollError, Server, secret_header};
use neap_triggers::TriggerConfig;
use reqwest::{Method, Request};

use super::{NAME, reply};
use crate::connection_url::ConnectionUrl;

const BODY: &str = "Action=GetCallerIdentity&Version=2011-06-15";
const NONCE_BYTES: usize = 32;
/// The keys of the proof, and the headers that they hold.
const PROOF: [(&CStr, &str); 3] = [
    (cstr!("a"), "authorization"),
    (cstr!("d"), "x-amz-date"),
    (cstr!("t"), "x-amz-security-token"),
];

pub(super) struct AwsLogin {
    network: Network,
    identity: AwsIdentity,
}

impl AwsLogin {
    pub(super) fn new(config: &TriggerConfig, url: &ConnectionUrl) -> Self {
        let token = super::mechanism_property(url, "AWS_SESSION_TOKEN");
        let identity = match url.user.as_str() {
            "" => AwsIdentity::Coordinator(None),
            id => AwsIdentity::Keys(AwsKeys {
                id: id.to_owned(),
                secret: url.password.clone(),
                session_token: token.unwrap_or_default().to_owned(),
            }),
        };
        Self {
            network: config.network(),
            identity,
        }
    }

    /// Returns a nonce, and the first message.
    pub(super) fn begin(
        &self,
        server: &Server,
    ) -> Result<([u8; NONCE_BYTES], RawDocumentBuf), PollError> {
        if matches!(self.identity, AwsIdentity::Coordinator(_)) {
            // The server could pose as the coordinator elsewhere. Another server may have named it, so it is not quoted.
            self.network
                .recipients("")
                .check(&server.host, server.port, false)
                .map_err(|error| FieldError::redacted(error.field, error.allowed))?;
        }
        let mut nonce = [0; NONCE_BYTES];
        aws_lc_rs::rand::fill(&mut nonce)
            .map_err(|_| PollError::login(NAME, "the system has no random numbers"))?;
        let no_channel_binding = i32::from(b'n');
        let random = Binary {
            subtype: BinarySubtype::Generic,
            bytes: nonce.to_vec(),
        };
        Ok((nonce, rawdoc! {"r": random, "p": no_channel_binding}))
    }

    pub(super) async fn answer(
        &self,
        nonce: &[u8],
        challenge: &RawDocument,
    ) -> Result<RawDocumentBuf, PollError> {
        let invalid = || {
            PollError::invalid(
                NAME,
                "its challenge has a wrong nonce, or no host of AWS STS",
            )
        };
        let both_nonces = reply::bytes(challenge, "s")
            .filter(|both| both.len() == 2 * NONCE_BYTES && both.starts_with(nonce))
            .ok_or_else(invalid)?;
        let host = challenge.get_str("h").map_err(|_| invalid())?;
        let region = self.region_of(host).ok_or_else(invalid)?;
        let url = format!("https://{host}/").parse().map_err(|_| invalid())?;
        let mut request = Request::new(Method::POST, url);
        *request.body_mut() = Some(BODY.into());
        for (name, value) in [
            ("content-type", "application/x-www-form-urlencoded"),
            ("content-length", &BODY.len().to_string()),
            ("x-mongodb-gs2-cb-flag", "n"),
            (
                "x-mongodb-server-nonce",
                &BASE64_STANDARD.encode(both_nonces),
            ),
        ] {
            request
                .headers_mut()
                .insert(name, secret_header(name, value)?);
        }
        let signer = AwsSigner::new(&self.network, self.identity.clone(), &STS, region)?;
        signer.sign(&mut request).await?;
        let header = |name| request.headers().get(name)?.to_str().ok();
        Ok(PROOF
            .into_iter()
            .filter_map(|(key, name)| Some((key, header(name)?)))
            .collect())
    }

    fn region_of<'a>(&self, host: &'a str) -> Option<&'a str> {
        if host == "sts.amazonaws.com" {
            return Some("us-east-1");
        }
        let name = host.split('.').nth(1)?;
        (Region::new(name, &self.network).ok()?.host(STS.name) == host).then_some(name)
    }
}
