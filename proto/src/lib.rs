//! The gRPC contracts between Neap's processes, generated from the `.proto` files beside its manifest.
//!
//! This crate contains no logic. Each crate converts the messages that it uses. The `.proto` files document the
//! meaning, unit and rules of each field, and the generated types repeat that text.
//!
//! The generated code is committed, so that a build needs no generator. After changing a `.proto` file, run
//! `NEAP_UPDATE_GOLDEN=1 cargo test -p neap-proto`.

pub mod codec;

/// The contract between agents and coordinators (`node.proto`).
pub mod node {
    /// Version of this contract. `node.proto` states when to raise it.
    pub const PROTOCOL_VERSION: u32 = 1;

    pub use crate::generated::node::v1::*;
}

/// The contract between interceptors and coordinators (`http.proto`).
pub mod http {
    /// Version of this contract. The rules of `node.proto` state when to raise it.
    pub const PROTOCOL_VERSION: u32 = 1;

    /// The codes of gRPC with which a request counts as failed in [`Latencies`]. They correspond to 429 and 5xx.
    pub const GRPC_FAILURES: [&str; 7] = ["2", "4", "8", "12", "13", "14", "15"];

    pub use crate::generated::http::v1::*;
}

/// The contract between the coordinators of a cluster (`peer.proto`).
pub mod peer {
    pub use crate::generated::peer::v1::*;
}

/// KEDA's contract for external scalers (`externalscaler.proto`).
pub mod external_scaler {
    pub use crate::generated::externalscaler::*;
}

/// Nested like the packages, because the code of one package refers to others by relative paths.
#[allow(missing_docs, unreachable_pub, clippy::all)]
mod generated {
    pub mod externalscaler {
        include!("generated/externalscaler.rs");
    }
    pub mod http {
        pub mod v1 {
            include!("generated/neap.http.v1.rs");
        }
    }
    pub mod node {
        pub mod v1 {
            include!("generated/neap.node.v1.rs");
        }
    }
    pub mod peer {
        pub mod v1 {
            include!("generated/neap.peer.v1.rs");
        }
    }
}
