//! The RSA key of every account.

use std::sync::LazyLock;

use aws_lc_rs::encoding::AsDer;
use aws_lc_rs::rsa::KeySize;
use aws_lc_rs::signature::{KeyPair, RSA_PKCS1_2048_8192_SHA256, RsaKeyPair, UnparsedPublicKey};
use base64::prelude::{BASE64_STANDARD, BASE64_URL_SAFE_NO_PAD, Engine};
use neap_units::clock::{Clock, SystemClock};
use serde_json::Value;

static KEY: LazyLock<RsaKeyPair> =
    LazyLock::new(|| RsaKeyPair::generate(KeySize::Rsa2048).unwrap());

/// Returns the key in PEM.
pub(crate) fn rsa_key() -> String {
    let (label, key) = (
        "PRIVATE KEY",
        BASE64_STANDARD.encode(KEY.as_der().unwrap().as_ref()),
    );
    format!("-----BEGIN {label}-----\n{key}\n-----END {label}-----\n")
}

/// Returns the claims of a token that the key has signed and that is valid now.
pub(crate) fn verify(token: &str) -> Option<Value> {
    let decode = |part| BASE64_URL_SAFE_NO_PAD.decode(part).ok();
    let (message, signature) = token.rsplit_once('.')?;
    let key = UnparsedPublicKey::new(&RSA_PKCS1_2048_8192_SHA256, KEY.public_key());
    key.verify(message.as_bytes(), &decode(signature)?).ok()?;
    let claims: Value = serde_json::from_slice(&decode(message.split_once('.')?.1)?).ok()?;
    let validity = claims["iat"].as_i64()?..claims["exp"].as_i64()?;
    validity
        .contains(&SystemClock.wall().as_second())
        .then_some(claims)
}

pub(crate) fn header(token: &str) -> Value {
    let (header, _) = token.split_once('.').unwrap();
    serde_json::from_slice(&BASE64_URL_SAFE_NO_PAD.decode(header).unwrap()).unwrap()
}
