//! AWS Signature Version 4.

use std::time::Duration;

use aws_credential_types::Credentials;
use aws_sigv4::http_request::{
    SignableBody, SignableRequest, SignatureLocation, SigningInstructions, SigningSettings, sign,
};
use aws_sigv4::sign::v4::SigningParams;
use jiff::Timestamp;
use reqwest::{Body, Method, Request, Url};

use crate::credentials::AwsKeys;
use crate::encoding::{escape, form};
use crate::field_error::FieldError;
use crate::http::secret_header;

const URL_LIFETIME: Duration = Duration::from_secs(900);
/// A proxy may change other headers.
const SIGNED_PREFIXES: [&str; 3] = ["content-", "x-amz-", "x-mongodb-"];

/// Who signs, for which service, and when.
pub(super) struct Signature<'a> {
    pub(super) keys: &'a AwsKeys,
    pub(super) region: &'a str,
    pub(super) service: &'a str,
    pub(super) now: Timestamp,
}

impl Signature<'_> {
    /// Adds the signature to the headers of a request.
    pub(super) fn sign(&self, request: &mut Request) -> Result<(), FieldError> {
        // Services disagree on what a plus sign means. This form has none.
        let query = form(&request.url().query_pairs().collect::<Vec<_>>());
        request
            .url_mut()
            .set_query((!query.is_empty()).then_some(&query));
        secret_header("awsSessionToken", &self.keys.session_token)?;
        let signed = self.of(request, SigningSettings::default());
        // The library's own way to add them panics at a line break in the key's ID.
        for header in signed.ok_or_else(invalid_address)?.into_parts().0 {
            let value = secret_header("awsAccessKeyID", header.value())?;
            request.headers_mut().insert(header.name(), value);
        }
        Ok(())
    }

    /// Returns a URL that allows `action` for 15 minutes.
    pub(super) fn presign(&self, host: &str, action: &str) -> Result<String, FieldError> {
        let url = format!("https://{host}/?Action={}", escape(action));
        let request = Request::new(
            Method::GET,
            Url::parse(&url).map_err(|_| invalid_address())?,
        );
        let mut settings = SigningSettings::default();
        settings.signature_location = SignatureLocation::QueryParams;
        settings.expires_in = Some(URL_LIFETIME);
        let signed = self.of(&request, settings).ok_or_else(invalid_address)?;
        let (_, mut parameters) = signed.into_parts();
        // In the order of Go's SDK.
        parameters.sort_by_key(|(name, _)| (*name == "X-Amz-Signature", *name));
        Ok(format!("{url}&{}", form(&parameters)))
    }

    /// Returns what has to be added to `request`.
    fn of(&self, request: &Request, settings: SigningSettings) -> Option<SigningInstructions> {
        let keys = self.keys;
        let token = (!keys.session_token.is_empty()).then(|| keys.session_token.clone());
        let identity = Credentials::new(&keys.id, &keys.secret, token, None, "neap").into();
        let parameters = SigningParams::builder()
            .identity(&identity)
            .region(self.region)
            .name(self.service)
            .time(self.now.into())
            .settings(settings)
            .build()
            .ok()?
            .into();
        let headers = request
            .headers()
            .iter()
            .filter_map(|(name, value)| Some((name.as_str(), value.to_str().ok()?)))
            .filter(|(name, _)| {
                SIGNED_PREFIXES
                    .iter()
                    .any(|prefix| name.starts_with(prefix))
            })
            // Without this header, the library panics at a URL that has no host.
            .chain([("host", request.url().authority())]);
        let body = SignableBody::Bytes(request.body().and_then(Body::as_bytes).unwrap_or_default());
        let request = SignableRequest::new(
            request.method().as_str(),
            request.url().as_str(),
            headers,
            body,
        );
        Some(sign(request.ok()?, &parameters).ok()?.into_parts().0)
    }
}

fn invalid_address() -> FieldError {
    FieldError::redacted("the address at AWS", "it must be a URL of less than 64 KiB")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected values were computed with botocore.
    #[test]
    fn signatures_equal_those_of_the_sdk() {
        let keys = AwsKeys {
            id: "id".into(),
            secret: "secret".into(),
            session_token: "a/b=".into(),
        };
        let now = "2026-01-02T03:04:05Z".parse().unwrap();
        let signature = Signature {
            keys: &keys,
            region: "eu-west-1",
            service: "aps",
            now,
        };

        let url = "https://example.com:8443/a%20b/query?time=03:04&query=sum(a+%2B+b)";
        let mut request = Request::new(reqwest::Method::GET, url.parse().unwrap());
        signature.sign(&mut request).unwrap();
        let header = request.headers()["authorization"].to_str().unwrap();
        assert_eq!(
            header.rsplit('=').next(),
            Some("b985a445ab50feea7b9da97dbb822e1c1f2f9ec3afcf7d18ad72a08cb7bf4a3b")
        );

        let url = signature
            .presign("example.com", "kafka-cluster:Connect")
            .unwrap();
        assert_eq!(
            url.rsplit('=').next(),
            Some("f00b73d97be24881db14354903260de8db1015425ee75c286a037b3332829451")
        );
    }
}
