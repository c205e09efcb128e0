//! AWS Signature Version 4.

use std::collections::BTreeMap;

use aws_lc_rs::digest::{SHA256, digest};
use jiff::Timestamp;
use reqwest::header::AUTHORIZATION;
use reqwest::{Body, Request, Url};

use crate::credentials::AwsKeys;
use crate::encoding::{escape, form, hmac_sha256};
use crate::field_error::FieldError;
use crate::http::secret_header;

const ALGORITHM: &str = "AWS4-HMAC-SHA256";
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
        let headers = request.headers_mut();
        headers.insert("x-amz-date", secret_header("date", &self.time())?);
        if !self.keys.session_token.is_empty() {
            let token = secret_header("awsSessionToken", &self.keys.session_token)?;
            headers.insert("x-amz-security-token", token);
        }
        let query = canonical_query(request.url());
        // Services disagree on what a plus sign means. The canonical form has none.
        request
            .url_mut()
            .set_query((!query.is_empty()).then_some(&query));

        let mut signed = BTreeMap::from([("host", request.url().authority())]);
        for (name, value) in request.headers() {
            if SIGNED_PREFIXES
                .iter()
                .any(|prefix| name.as_str().starts_with(prefix))
            {
                signed.insert(name.as_str(), value.to_str().unwrap_or_default());
            }
        }
        let names = signed.keys().copied().collect::<Vec<_>>().join(";");
        let headers: String = signed
            .iter()
            .map(|(name, value)| format!("{name}:{value}\n"))
            .collect();
        let path = escape(request.url().path()).replace("%2F", "/");
        let body = sha256(request.body().and_then(Body::as_bytes).unwrap_or_default());
        let signature = self.of([
            request.method().as_str(),
            &path,
            &query,
            &headers,
            &names,
            &body,
        ]);

        let credential = self.credential();
        let value = format!(
            "{ALGORITHM} Credential={credential}, SignedHeaders={names}, Signature={signature}"
        );
        request
            .headers_mut()
            .insert(AUTHORIZATION, secret_header("awsAccessKeyID", &value)?);
        Ok(())
    }

    /// Returns a URL that allows `action` for 15 minutes.
    pub(super) fn presign(&self, host: &str, action: &str) -> String {
        let (credential, time) = (self.credential(), self.time());
        // In canonical order.
        let mut parameters = vec![
            ("Action", action),
            ("X-Amz-Algorithm", ALGORITHM),
            ("X-Amz-Credential", &credential),
            ("X-Amz-Date", &time),
            ("X-Amz-Expires", "900"),
            ("X-Amz-Security-Token", &self.keys.session_token),
            ("X-Amz-SignedHeaders", "host"),
        ];
        parameters.retain(|(_, value)| !value.is_empty());
        let query = form(&parameters);
        let signature = self.of([
            "GET",
            "/",
            &query,
            &format!("host:{host}\n"),
            "host",
            &sha256(b""),
        ]);
        format!("https://{host}/?{query}&X-Amz-Signature={signature}")
    }

    /// Signs the parts of a canonical request.
    fn of(&self, request: [&str; 6]) -> String {
        let scope = self.scope();
        let secret = format!("AWS4{}", self.keys.secret).into_bytes();
        let key = scope
            .split('/')
            .fold(secret, |key, part| hmac_sha256(&key, part));
        let request = sha256(request.join("\n").as_bytes());
        hex::encode(hmac_sha256(
            &key,
            &[ALGORITHM, &self.time(), &scope, &request].join("\n"),
        ))
    }

    fn credential(&self) -> String {
        format!("{}/{}", self.keys.id, self.scope())
    }

    fn scope(&self) -> String {
        let date = self.now.strftime("%Y%m%d");
        format!("{date}/{}/{}/aws4_request", self.region, self.service)
    }

    fn time(&self) -> String {
        self.now.strftime("%Y%m%dT%H%M%SZ").to_string()
    }
}

fn canonical_query(url: &Url) -> String {
    let mut pairs: Vec<_> = url.query_pairs().collect();
    pairs.sort_by_cached_key(|(name, value)| (escape(name), escape(value)));
    form(&pairs)
}

fn sha256(bytes: &[u8]) -> String {
    hex::encode(digest(&SHA256, bytes))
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
        let header = request.headers()[AUTHORIZATION].to_str().unwrap();
        assert_eq!(
            header.rsplit('=').next(),
            Some("b985a445ab50feea7b9da97dbb822e1c1f2f9ec3afcf7d18ad72a08cb7bf4a3b")
        );

        let url = signature.presign("example.com", "kafka-cluster:Connect");
        assert_eq!(
            url.rsplit('=').next(),
            Some("f00b73d97be24881db14354903260de8db1015425ee75c286a037b3332829451")
        );
    }
}
