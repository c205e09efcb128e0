//! Logins to MySQL and MariaDB, from mysql_common.
//!
//! RSA comes from aws-lc instead, because mysql_common 0.38 panics if the server sends a truncated key.

use aws_lc_rs::rsa::{OAEP_SHA1_MGF1SHA1, OaepPublicEncryptingKey, PublicEncryptingKey};
use mysql_common::auth::plugins::{AuthProc, ChallengeResponsePlugin, Context, Response};
use mysql_common::packets::AuthPlugin;
use neap_connect::PollError;
use rustls::pki_types::SubjectPublicKeyInfoDer;
use rustls::pki_types::pem::PemObject;

use crate::mysql_dsn::MysqlDsn;

const NAME: &str = "mysql";

/// Returns the login method with a name. The hash of `mysql_old_password` would give the password away.
pub(crate) fn supported_method(name: &[u8]) -> Option<AuthPlugin<'static>> {
    match AuthPlugin::from_bytes(name) {
        AuthPlugin::MysqlOldPassword | AuthPlugin::Parsec | AuthPlugin::Other(_) => None,
        method => Some(method.into_owned()),
    }
}

/// A login with one method.
pub(crate) struct Login<'a> {
    method: AuthProc,
    inputs: Inputs<'a>,
    expects_key: bool,
}

struct Inputs<'a> {
    dsn: &'a MysqlDsn,
    nonce: Vec<u8>,
    is_encrypted: bool,
}

impl<'a> Login<'a> {
    /// Also returns the response to the server's `nonce`.
    pub(crate) fn begin(
        method: &AuthPlugin<'_>,
        dsn: &'a MysqlDsn,
        nonce: &[u8],
        is_encrypted: bool,
    ) -> Result<(Self, Vec<u8>), PollError> {
        if *method == AuthPlugin::MysqlClearPassword && !dsn.allows_cleartext {
            return Err(PollError::refused(
                NAME,
                "the account needs allowCleartextPasswords=true",
            ));
        }
        let mut login = Self {
            method: AuthProc::init(method).map_err(|_| malformed())?,
            inputs: Inputs {
                dsn,
                nonce: nonce.to_vec(),
                is_encrypted,
            },
            expects_key: false,
        };
        let response = login.respond(nonce)?;
        Ok((login, response.unwrap_or_default()))
    }

    /// Returns `None` if the server expects no response.
    pub(crate) fn respond(&mut self, challenge: &[u8]) -> Result<Option<Vec<u8>>, PollError> {
        if self.expects_key {
            let password =
                encrypt_password(&self.inputs.dsn.password, &self.inputs.nonce, challenge);
            return password
                .map(Some)
                .ok_or_else(|| PollError::invalid(NAME, "its public key is invalid"));
        }
        match self
            .method
            .run(&self.inputs, challenge)
            .map_err(|_| malformed())?
        {
            Response::Next { packet } => {
                // The requests of `sha256_password` and `caching_sha2_password` for the key.
                self.expects_key = matches!(packet.as_deref(), Some([1 | 2]));
                Ok(packet)
            }
            Response::Last { packet } => Ok(packet),
        }
    }
}

impl Context for &Inputs<'_> {
    fn pass(&self) -> &[u8] {
        self.dsn.password.as_bytes()
    }

    fn is_ipc_transport(&self) -> bool {
        self.dsn.host_and_port().0.starts_with('/')
    }

    fn is_tls_transport(&self) -> bool {
        self.is_encrypted
    }

    fn scramble(&self) -> &[u8] {
        &self.nonce
    }

    fn server_key_pem(&self) -> Option<&[u8]> {
        None
    }
}

fn malformed() -> PollError {
    PollError::invalid(NAME, "its login is not that of MySQL")
}

pub(crate) fn with_zero(text: &str) -> Vec<u8> {
    [text.as_bytes(), &[0]].concat()
}

/// Encrypts the password with the server's public key, which is PEM. Returns `None` if the key is invalid.
fn encrypt_password(password: &str, nonce: &[u8], key: &[u8]) -> Option<Vec<u8>> {
    let key = SubjectPublicKeyInfoDer::from_pem_slice(key).ok()?;
    let key = PublicEncryptingKey::from_der(&key).ok()?;
    let key = OaepPublicEncryptingKey::new(key).ok()?;
    let mut encrypted = vec![0; key.ciphertext_size()];
    let text = xor(&with_zero(password), nonce);
    key.encrypt(&OAEP_SHA1_MGF1SHA1, &text, &mut encrypted, None)
        .ok()?;
    Some(encrypted)
}

/// Combines each byte of `data` with one of `mask`, which is repeated.
fn xor(data: &[u8], mask: &[u8]) -> Vec<u8> {
    let pairs = data.iter().zip(mask.iter().cycle());
    pairs.map(|(byte, mask)| byte ^ mask).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// From the tests of Go's driver.
    #[test]
    fn responses_prove_the_password() {
        let dsn = MysqlDsn::parse("u:secret@tcp(db)/").unwrap();
        let nonce = [
            10, 47, 74, 111, 75, 73, 34, 48, 88, 76, 114, 74, 37, 13, 3, 80, 82, 2, 23, 21,
        ];
        let (_, response) =
            Login::begin(&AuthPlugin::CachingSha2Password, &dsn, &nonce, false).unwrap();
        let expected = [
            244, 144, 231, 111, 102, 217, 216, 102, 101, 206, 84, 217, 140, 120, 208, 172, 254, 47,
            176, 176, 139, 66, 61, 168, 7, 20, 72, 115, 211, 11, 49, 44,
        ];
        assert_eq!(response, expected);
        let nonce = [
            70, 114, 92, 94, 1, 38, 11, 116, 63, 114, 23, 101, 126, 103, 26, 95, 81, 17, 24, 21,
        ];
        let (_, response) =
            Login::begin(&AuthPlugin::MysqlNativePassword, &dsn, &nonce, false).unwrap();
        let expected = [
            53, 177, 140, 159, 251, 189, 127, 53, 109, 252, 172, 50, 211, 192, 240, 164, 26, 48,
            207, 45,
        ];
        assert_eq!(response, expected);
    }
}
