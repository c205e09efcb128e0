//! Checks the code in `src/generated`. With `NEAP_UPDATE_GOLDEN=1`, writes it anew.
#![allow(clippy::unwrap_used)] // clippy does not treat helper functions as tests

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;
use std::path::Path;

const CONTRACTS: &[&str] = &[
    "externalscaler.proto",
    "http.proto",
    "node.proto",
    "peer.proto",
];

fn generate(folder: &Path) {
    // Without transport: its `connect(endpoint)` would collide with the RPC of that name.
    tonic_prost_build::configure()
        .build_transport(false)
        .codec_path("crate::codec::Codec")
        .out_dir(folder)
        .compile_fds(protox::compile(CONTRACTS, ["."]).unwrap())
        .unwrap();
}

fn files(folder: &Path) -> BTreeMap<OsString, Vec<u8>> {
    let entries = fs::read_dir(folder).unwrap().map(Result::unwrap);
    entries
        .map(|entry| (entry.file_name(), fs::read(entry.path()).unwrap()))
        .collect()
}

#[test]
fn the_committed_code_is_what_the_contracts_generate() {
    let committed = Path::new("src/generated");
    if std::env::var_os("NEAP_UPDATE_GOLDEN").is_some() {
        generate(committed);
    }
    let fresh = tempfile::tempdir().unwrap();
    generate(fresh.path());
    assert!(
        files(committed) == files(fresh.path()),
        "proto/src/generated is out of date: run NEAP_UPDATE_GOLDEN=1 cargo test -p neap-proto"
    );
}
