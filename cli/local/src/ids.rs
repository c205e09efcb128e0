//! Ids of workloads, pods and containers.

use neap_units::{ObjectKey, PodUid};

/// Returns the UID of an object of the folder. It is the same in every run, so that stored decisions still apply to the
/// object after a restart.
pub(crate) fn stable_uid(kind: &str, key: &ObjectKey) -> String {
    let text = format!("{kind}/{key}");
    // FNV-1a with two different offsets gives 128 bits.
    let hash = |offset: u64| {
        text.bytes().fold(offset, |hash, byte| {
            (hash ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3)
        })
    };
    format_uid(&format!(
        "{:016x}{:016x}",
        hash(0xcbf2_9ce4_8422_2325),
        hash(0x6c62_272e_07bb_0142)
    ))
}

/// Returns a random UID.
pub(crate) fn random_uid() -> String {
    format_uid(&random_hex(16))
}

/// Formats 32 hexadecimal digits as a UID.
fn format_uid(hex: &str) -> String {
    let part = |from, to| hex.get(from..to).unwrap_or_default();
    let uid = format!(
        "{}-{}-{}-{}-{}",
        part(0, 8),
        part(8, 12),
        part(12, 16),
        part(16, 20),
        part(20, 32)
    );
    debug_assert!(PodUid::new(&uid).is_ok());
    uid
}

/// Returns a random container id: 64 hexadecimal digits, as container runtimes use.
pub(crate) fn random_container_id() -> String {
    random_hex(32)
}

/// Returns `2 * bytes` random hexadecimal digits. They are not suitable for secrets.
pub(crate) fn random_hex(bytes: usize) -> String {
    use std::hash::{BuildHasher, Hasher, RandomState};
    let mut text = String::with_capacity(bytes * 2);
    while text.len() < bytes * 2 {
        // Each RandomState has different keys.
        let hash = RandomState::new().build_hasher().finish();
        text.push_str(&format!("{hash:016x}"));
    }
    text.truncate(bytes * 2);
    text
}
