//! Gives tiberius the current `sspi` for NTLM.
//!
//! tiberius 0.13 asks for `sspi` 0.18, which pins release candidates of `der`, `hmac` and `pkcs8`. Cargo cannot combine
//! them with the releases that other crates need. Delete this crate once tiberius asks for 0.22 or later.

pub use current::*;
