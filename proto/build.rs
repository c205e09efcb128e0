//! Compiles the contracts without a system protoc.

use std::error::Error;

/// The contracts, relative to this package.
const PROTOS: &[&str] = &[
    "externalscaler.proto",
    "http.proto",
    "node.proto",
    "peer.proto",
];

fn main() -> Result<(), Box<dyn Error>> {
    for contract in PROTOS {
        println!("cargo::rerun-if-changed={contract}");
    }
    let descriptors = protox::compile(PROTOS, ["."])?;
    // Without transport: its `connect(endpoint)` would collide with the RPC of that name.
    tonic_prost_build::configure()
        .build_transport(false)
        .codec_path("crate::codec::Codec")
        .compile_fds(descriptors)?;
    Ok(())
}
