//! The client of SCRAM (RFC 5802).

use std::num::NonZeroU32;
use std::sync::Arc;

use aws_lc_rs::{digest, hmac, pbkdf2, rand};
use base64::prelude::{BASE64_STANDARD, Engine};
use tokio::sync::Semaphore;

use crate::poll_error::PollError;

/// The server chooses how much work a login is. These are the limits of Kafka. MongoDB's default is 15,000.
const ROUNDS: std::ops::RangeInclusive<u32> = 4_096..=16_384;

/// A connection that carries the messages of a login.
pub trait SaslExchange {
    /// Name of the server in errors.
    const SOURCE_NAME: &str;

    /// Sends a message, and returns the answer.
    fn exchange(&mut self, message: &str)
    -> impl Future<Output = Result<String, PollError>> + Send;

    /// Returns the permits to hash a password. A client needs them if one poll logs in to many servers at once.
    fn hashing(&self) -> Option<Arc<Semaphore>> {
        None
    }
}

/// A variant of SCRAM.
#[derive(Clone, Copy)]
pub enum Scram {
    /// SCRAM-SHA-1.
    Sha1,
    /// SCRAM-SHA-256.
    Sha256,
    /// SCRAM-SHA-512.
    Sha512,
}

impl Scram {
    /// Proves that the password is known, and checks that the server knows it too.
    ///
    /// # Errors
    /// If either proof fails.
    pub async fn log_in<S: SaslExchange>(
        self,
        server: &mut S,
        user: &str,
        password: &str,
    ) -> Result<(), PollError> {
        let mut nonce = [0; 18];
        rand::fill(&mut nonce).map_err(|_| {
            PollError::login(S::SOURCE_NAME, "the coordinator has no random numbers")
        })?;
        let user = user.replace('=', "=3D").replace(',', "=2C");
        let first = format!("n={user},r={}", BASE64_STANDARD.encode(nonce));
        let challenge = server.exchange(&format!("n,,{first}")).await?;

        let password = password.to_owned();
        let permit = match server.hashing() {
            Some(hashing) => hashing.acquire_owned().await.ok(),
            None => None,
        };
        let answer = tokio::task::spawn_blocking(move || {
            // A timeout does not stop this thread.
            let _permit = permit;
            self.answer(&password, &first, &challenge)
        });
        let Ok(Some((proof, expected))) = answer.await else {
            return Err(PollError::invalid(
                S::SOURCE_NAME,
                "its SCRAM challenge is invalid",
            ));
        };
        if attribute(&server.exchange(&proof).await?, "v=") != Some(&expected) {
            return Err(PollError::login(
                S::SOURCE_NAME,
                "it does not know the password itself",
            ));
        }
        Ok(())
    }

    /// Its name in SASL.
    #[must_use]
    pub fn mechanism(self) -> &'static str {
        match self {
            Self::Sha1 => "SCRAM-SHA-1",
            Self::Sha256 => "SCRAM-SHA-256",
            Self::Sha512 => "SCRAM-SHA-512",
        }
    }

    /// Returns the client's final message, and the signature that the server must answer with.
    fn answer(self, password: &str, first: &str, challenge: &str) -> Option<(String, String)> {
        let own_nonce = attribute(first, "r=")?;
        let nonce = attribute(challenge, "r=").filter(|nonce| nonce.starts_with(own_nonce))?;
        let salt = BASE64_STANDARD.decode(attribute(challenge, "s=")?).ok()?;
        let rounds = attribute(challenge, "i=")?
            .parse()
            .ok()
            .filter(|rounds| ROUNDS.contains(rounds))?;
        let (derivation, mac) = match self {
            Self::Sha1 => (
                pbkdf2::PBKDF2_HMAC_SHA1,
                hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY,
            ),
            Self::Sha256 => (pbkdf2::PBKDF2_HMAC_SHA256, hmac::HMAC_SHA256),
            Self::Sha512 => (pbkdf2::PBKDF2_HMAC_SHA512, hmac::HMAC_SHA512),
        };
        let hash = mac.digest_algorithm();
        let sign = |key: &[u8], text: &str| {
            hmac::sign(&hmac::Key::new(mac, key), text.as_bytes())
                .as_ref()
                .to_vec()
        };
        let mut salted = vec![0; hash.output_len()];
        pbkdf2::derive(
            derivation,
            NonZeroU32::new(rounds)?,
            &salt,
            password.as_bytes(),
            &mut salted,
        );

        // `biws` is `n,,` in Base64: no channel binding.
        let last = format!("c=biws,r={nonce}");
        let transcript = format!("{first},{challenge},{last}");
        let key = sign(&salted, "Client Key");
        let signature = sign(digest::digest(hash, &key).as_ref(), &transcript);
        let proof: Vec<u8> = key.iter().zip(signature).map(|(a, b)| a ^ b).collect();
        let expected = sign(&sign(&salted, "Server Key"), &transcript);
        Some((
            format!("{last},p={}", BASE64_STANDARD.encode(proof)),
            BASE64_STANDARD.encode(expected),
        ))
    }
}

fn attribute<'a>(message: &'a str, prefix: &str) -> Option<&'a str> {
    message
        .split(',')
        .find_map(|part| part.strip_prefix(prefix))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_challenge_needs_our_nonce_and_a_usual_number_of_rounds() {
        let is_answered = |challenge| {
            Scram::Sha256
                .answer("pencil", "n=user,r=abc", challenge)
                .is_some()
        };
        assert!(is_answered("r=abcdef,s=c2FsdA==,i=4096"));
        assert!(!is_answered("r=xbcdef,s=c2FsdA==,i=4096"));
        assert!(!is_answered("r=abcdef,s=c2FsdA==,i=1"));
        assert!(!is_answered("r=abcdef,s=c2FsdA==,i=4000000000"));
    }
}
