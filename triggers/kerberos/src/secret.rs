//! What the client and the KDC both know.

use std::num::NonZeroU32;
use std::sync::Arc;

use neap_connect::PollError;
use tokio::sync::Semaphore;

use crate::cipher::{Cipher, Key};
use crate::error::{SOURCE_NAME, malformed};
use crate::messages::KeyInfo;
use crate::ticket::Principal;

/// The KDC chooses how much work a password takes.
const MAX_ROUNDS: u32 = 65_536;

pub(crate) enum Secret {
    /// With the permits to hash it.
    Password(String, Arc<Semaphore>),
    /// The newest ones first.
    Keys(Vec<Key>),
}

impl Secret {
    /// Returns the ciphers in the order in which the KDC should choose among the client's keys.
    pub(crate) fn preferred_ciphers(&self) -> [Cipher; 4] {
        let mut ciphers = Cipher::ALL;
        if let Self::Keys(keys) = self {
            ciphers.sort_by_key(|cipher| {
                keys.iter()
                    .position(|key| key.cipher == *cipher)
                    .unwrap_or(usize::MAX)
            });
        }
        ciphers
    }

    pub(crate) async fn key(&self, client: &Principal, info: KeyInfo) -> Result<Key, PollError> {
        let KeyInfo {
            cipher,
            salt,
            rounds,
        } = info;
        let (password, hashing) = match self {
            Self::Password(password, hashing) => (password.clone(), hashing.clone()),
            Self::Keys(keys) => {
                let key = keys.iter().find(|key| key.cipher == cipher);
                return key.cloned().ok_or_else(|| {
                    PollError::login(
                        SOURCE_NAME,
                        format!("the keytab lacks the encryption type {}", cipher as u8),
                    )
                });
            }
        };
        // Fewer rounds would help a false KDC to guess the password.
        let allowed = cipher.default_rounds()..=MAX_ROUNDS;
        let rounds = NonZeroU32::new(rounds.unwrap_or(*allowed.start()))
            .filter(|rounds| allowed.contains(&rounds.get()));
        let rounds = rounds.ok_or_else(|| {
            PollError::invalid(
                SOURCE_NAME,
                format!(
                    "a password must take {} to {MAX_ROUNDS} rounds",
                    allowed.start()
                ),
            )
        })?;
        let salt =
            salt.unwrap_or_else(|| format!("{}{}", client.realm, client.parts.concat()).into());
        let permit = hashing.acquire_owned().await;
        let deriving = tokio::task::spawn_blocking(move || {
            // A timeout does not stop this thread.
            let _permit = permit;
            Key::from_password(cipher, &password, &salt, rounds)
        });
        deriving.await.map_err(|_| malformed())?
    }
}
