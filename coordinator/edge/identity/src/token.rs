//! Validation of projected ServiceAccount tokens, which are JSON web tokens signed by the API server.

use std::time::Duration;

use jiff::Timestamp;
use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::{Algorithm, DecodingKey, Header, Validation};
use neap_cluster::{Caller, TokenError};
use serde::Deserialize;

/// Maximum length. A projected token has about 1,000 bytes.
const MAX_TOKEN_BYTES: usize = 16 * 1024;

/// Tolerance for the start of the validity, because the clocks of nodes differ.
const NOT_BEFORE_LEEWAY: Duration = Duration::from_secs(600);
/// Tolerance for its end.
const EXPIRY_LEEWAY: Duration = Duration::from_secs(30);

/// The tokens that are accepted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct TokenPolicy {
    /// The audience that the token must name: `neap`.
    pub(super) audience: String,
    /// `namespace/name` of the accepted ServiceAccounts.
    pub(super) service_accounts: Vec<String>,
}

/// The claims that Neap reads.
#[derive(Debug, Clone, Deserialize)]
struct Claims {
    exp: i64,
    nbf: Option<i64>,
    #[serde(rename = "kubernetes.io")]
    kubernetes: Option<KubernetesClaims>,
}

#[derive(Debug, Clone, Deserialize)]
struct KubernetesClaims {
    namespace: Option<String>,
    node: Option<ObjectClaim>,
    pod: Option<ObjectClaim>,
    serviceaccount: Option<ObjectClaim>,
}

#[derive(Debug, Clone, Deserialize)]
struct ObjectClaim {
    name: String,
    uid: String,
}

/// Reads the header, which contains the key id. The signature is not checked yet.
pub(super) fn header(token: &str) -> Result<Header, TokenError> {
    if token.len() > MAX_TOKEN_BYTES {
        return Err(TokenError::Malformed);
    }
    let header = jsonwebtoken::decode_header(token).map_err(|_| TokenError::Malformed)?;
    match header.alg {
        Algorithm::RS256
        | Algorithm::RS384
        | Algorithm::RS512
        | Algorithm::ES256
        | Algorithm::ES384 => Ok(header),
        other => Err(TokenError::Algorithm(format!("{other:?}"))),
    }
}

/// Checks only the signature, and returns the claim `sub`, the name of the user. The API server checks the rest.
pub(super) fn verify_signature(
    token: &str,
    header: &Header,
    key: &DecodingKey,
) -> Result<String, TokenError> {
    #[derive(Deserialize)]
    struct UserClaim {
        sub: String,
    }
    let mut validation = Validation::new(header.alg);
    validation.required_spec_claims.clear();
    validation.validate_aud = false;
    validation.validate_exp = false;
    jsonwebtoken::decode::<UserClaim>(token, key, &validation)
        .map(|decoded| decoded.claims.sub)
        .map_err(|_| TokenError::Signature)
}

/// Checks the signature, the issuer, the audience, the validity and the claims.
pub(super) fn verify(
    token: &str,
    header: &Header,
    key: &DecodingKey,
    issuer: &str,
    policy: &TokenPolicy,
    now: Timestamp,
) -> Result<Caller, TokenError> {
    let mut validation = Validation::new(header.alg);
    validation.set_issuer(&[issuer]);
    validation.set_audience(&[&policy.audience]);
    validation.set_required_spec_claims(&["exp", "iss", "aud"]);
    // The library would use the machine's clock.
    validation.validate_exp = false;
    validation.validate_nbf = false;
    let claims = jsonwebtoken::decode::<Claims>(token, key, &validation)
        .map_err(|error| match error.kind() {
            ErrorKind::InvalidSignature | ErrorKind::InvalidAlgorithm => TokenError::Signature,
            ErrorKind::InvalidIssuer => TokenError::Issuer {
                expected: issuer.to_owned(),
            },
            ErrorKind::InvalidAudience => TokenError::Audience {
                expected: policy.audience.clone(),
            },
            ErrorKind::MissingRequiredClaim(claim) if claim == "aud" => TokenError::Audience {
                expected: policy.audience.clone(),
            },
            ErrorKind::MissingRequiredClaim(claim) if claim == "iss" => TokenError::Issuer {
                expected: issuer.to_owned(),
            },
            _ => TokenError::Malformed,
        })?
        .claims;
    caller_of(claims, policy, now)
}

/// Checks the validity and the claims, but not who made them. The API server has to confirm the result.
pub(super) fn unverified_caller(
    token: &str,
    policy: &TokenPolicy,
    now: Timestamp,
) -> Result<Caller, TokenError> {
    let claims = jsonwebtoken::dangerous::insecure_decode_claims(token);
    caller_of(claims.map_err(|_| TokenError::Malformed)?, policy, now)
}

/// Checks the validity and the Kubernetes claims of a token.
fn caller_of(claims: Claims, policy: &TokenPolicy, now: Timestamp) -> Result<Caller, TokenError> {
    let time = |seconds: i64| Timestamp::from_second(seconds).map_err(|_| TokenError::Malformed);
    let expires = time(claims.exp)?;
    if now >= expires + EXPIRY_LEEWAY {
        return Err(TokenError::Expired(expires));
    }
    if let Some(begins) = claims.nbf.map(time).transpose()?
        && now + NOT_BEFORE_LEEWAY < begins
    {
        return Err(TokenError::NotYet(begins));
    }
    let kubernetes = claims
        .kubernetes
        .ok_or(TokenError::MissingClaim("kubernetes.io"))?;
    let namespace = kubernetes
        .namespace
        .ok_or(TokenError::MissingClaim("kubernetes.io.namespace"))?;
    let account = kubernetes
        .serviceaccount
        .ok_or(TokenError::MissingClaim("kubernetes.io.serviceaccount"))?;
    let service_account = format!("{namespace}/{}", account.name);
    if !policy.service_accounts.contains(&service_account) {
        return Err(TokenError::ServiceAccount {
            found: service_account,
            allowed: policy.service_accounts.join(", "),
        });
    }
    let pod = kubernetes
        .pod
        .ok_or(TokenError::MissingClaim("kubernetes.io.pod"))?;
    let node = kubernetes
        .node
        .ok_or(TokenError::MissingClaim("kubernetes.io.node"))?;
    Ok(Caller {
        node_name: node.name,
        service_account,
        pod: format!("{namespace}/{}", pod.name),
        pod_uid: pod.uid,
        expires,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use neap_fakes::{ISSUER, TokenMaker};

    fn now() -> Timestamp {
        "2026-11-22T10:00:00Z".parse().unwrap()
    }

    fn policy() -> TokenPolicy {
        TokenPolicy {
            audience: "neap".into(),
            service_accounts: vec!["neap/neap-agent".into()],
        }
    }

    fn check(maker: &TokenMaker, token: &str) -> Result<Caller, TokenError> {
        let header = header(token)?;
        verify(
            token,
            &header,
            &maker.decoding_key(),
            ISSUER,
            &policy(),
            now(),
        )
    }

    #[test]
    fn a_valid_token_identifies_the_node() {
        for maker in [TokenMaker::es256("k1"), TokenMaker::es384("k2")] {
            let caller = check(&maker, &maker.agent("node-1", now()).sign()).unwrap();
            assert_eq!(caller.node_name, "node-1");
            assert_eq!(caller.service_account, "neap/neap-agent");
            assert_eq!(caller.pod, "neap/neap-agent-node-1");
            assert_eq!(caller.expires, now() + Duration::from_secs(3_600));
        }
    }

    #[test]
    fn every_rejection_has_a_reason() {
        let maker = TokenMaker::es256("k1");
        let other = TokenMaker::es256("k1");
        let refused = |token: &str| check(&maker, token).unwrap_err();
        let agent = || maker.agent("node-1", now());
        let hour = Duration::from_secs(3_600);

        assert_eq!(refused("not.a.token"), TokenError::Malformed);
        assert_eq!(
            refused(&"x".repeat(MAX_TOKEN_BYTES + 1)),
            TokenError::Malformed
        );
        assert_eq!(
            refused(&other.agent("node-1", now()).sign()),
            TokenError::Signature
        );
        assert!(matches!(
            refused(&agent().set("/iss", "https://elsewhere").sign()),
            TokenError::Issuer { .. }
        ));
        assert!(matches!(
            refused(&agent().set("/aud", "kube").sign()),
            TokenError::Audience { .. }
        ));
        assert!(matches!(
            refused(&agent().remove("aud").sign()),
            TokenError::Audience { .. }
        ));
        let over = agent().set("/exp", now().as_second() - 60).sign();
        assert_eq!(
            refused(&over),
            TokenError::Expired(now() - Duration::from_secs(60))
        );
        let future = agent().set("/nbf", (now() + hour).as_second()).sign();
        assert_eq!(refused(&future), TokenError::NotYet(now() + hour));
        assert!(
            check(&maker, &agent().set("/nbf", now().as_second() + 300).sign()).is_ok(),
            "clocks differ"
        );
        let account = agent()
            .set("/kubernetes.io/serviceaccount/name", "default")
            .sign();
        assert!(
            refused(&account)
                .to_string()
                .contains("neap/default is not one of neap/neap-agent")
        );
        let elsewhere = agent().set("/kubernetes.io/namespace", "evil").sign();
        assert!(matches!(
            refused(&elsewhere),
            TokenError::ServiceAccount { .. }
        ));
        let old_cluster = agent()
            .set("/kubernetes.io/node", serde_json::Value::Null)
            .sign();
        assert_eq!(
            refused(&old_cluster),
            TokenError::MissingClaim("kubernetes.io.node")
        );
    }

    #[test]
    fn symmetric_and_unsigned_tokens_are_rejected() {
        let claims = serde_json::json!({"exp": now().as_second() + 60});
        let secret =
            jsonwebtoken::EncodingKey::from_secret(b"the public key, which is known to all")
                .unwrap();
        let token = jsonwebtoken::encode(&Header::new(Algorithm::HS256), &claims, &secret).unwrap();
        assert_eq!(
            header(&token).unwrap_err(),
            TokenError::Algorithm("HS256".into())
        );
        // {"alg":"none"}
        assert_eq!(
            header("eyJhbGciOiJub25lIn0.e30.").unwrap_err(),
            TokenError::Malformed
        );
    }
}
