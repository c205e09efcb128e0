//! The entry for tests/fuzz. Through a login, a fuzzer would not get past the first checksum.

use base64::prelude::{BASE64_STANDARD, Engine};

use crate::cipher::{Cipher, Key, Usage};
use crate::config::Config;
use crate::der::Der;
use crate::messages::{PrivatePart, Reply};
use crate::ticket::Principal;
use crate::{ccache, gssapi, keytab};

/// Returns whether the bytes are valid.
type Decode = fn(&[u8]) -> bool;

/// Each has a seed of its name in the corpus. The principals are those of the tests' KDC.
const DECODERS: [(&str, Decode); 9] = [
    ("reply", |bytes| match Reply::parse(&Der(bytes.into())) {
        Ok(Reply::Issued(issued)) => issued.key_info(None).and(issued.parts()).is_ok(),
        _ => false,
    }),
    ("challenge", |bytes| {
        matches!(Reply::parse(&Der(bytes.into())), Ok(Reply::NeedsProof(_)))
    }),
    ("error", |bytes| {
        matches!(
            Reply::parse(&Der(bytes.into())),
            Err(neap_connect::PollError::Login { .. })
        )
    }),
    ("encrypted", |bytes| {
        keys().any(|key| key.decrypt(Usage::LoginReply, bytes).is_ok())
    }),
    ("decrypted", |bytes| {
        PrivatePart::parse(&Der(bytes.into())).is_ok()
    }),
    ("token", |bytes| {
        keys().any(|key| gssapi::verify("kafka", &key, bytes).is_ok())
    }),
    ("keytab", |bytes| {
        let client = Principal::new(["neap"], "SHOP");
        keytab::keys_of(&client, &BASE64_STANDARD.encode(bytes)).is_ok()
    }),
    ("ccache", |bytes| ccache::granting_ticket(bytes).is_ok()),
    ("config", |bytes| {
        let config = Config::parse(&String::from_utf8_lossy(bytes));
        let realm = config.realm_of("127.0.0.1");
        realm.is_some_and(|realm| config.servers_of(realm).next().is_some())
    }),
];

/// Gives the bytes to every decoder. It opens no file and no connection.
pub fn decode(bytes: &[u8]) {
    for (_, decode) in DECODERS {
        std::hint::black_box(decode(bytes));
    }
}

/// Returns a key of zeros for each cipher.
fn keys() -> impl Iterator<Item = Key> {
    let key = |cipher: Cipher| Key::new(cipher as i64, &[0; 32][..cipher.key_bytes()]);
    Cipher::ALL.into_iter().filter_map(key)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_decoder_accepts_its_seed_and_not_the_start_of_it() {
        for (name, is_valid) in DECODERS {
            let seed = std::fs::read(format!("../../tests/fuzz/corpus/kerberos/{name}")).unwrap();
            assert!(is_valid(&seed) && !is_valid(&seed[..20]), "{name}");
            decode(&seed);
        }
    }
}
