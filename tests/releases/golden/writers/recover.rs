//! Recovers the member that `log.rs` has written, with the crates of a release. See ../README.md.
//!
//! Usage: recover FOLDER

fn main() {
    let folder = std::env::args().nth(1).unwrap();
    neap_consensus::recover(folder.as_ref(), "4f1c9a0b7d2e6358.1", "", "").unwrap();
}
