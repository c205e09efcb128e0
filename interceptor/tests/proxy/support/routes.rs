//! Routes as coordinators send them.

use std::net::SocketAddr;

use neap_proto::http::{Endpoint, Route, Rule};

/// A route for all paths of the host with the same name.
pub(crate) fn route(name: &str, endpoints: Vec<Endpoint>) -> Route {
    Route {
        id: format!("httpscaledobject/default/{name}"),
        namespace: "default".into(),
        name: name.into(),
        rules: vec![Rule {
            hosts: vec![name.into()],
            ..Default::default()
        }],
        endpoints,
        ..Default::default()
    }
}

pub(crate) fn endpoint(address: SocketAddr, ready: bool) -> Endpoint {
    Endpoint {
        address: address.to_string(),
        ready,
        probes: Vec::new(),
    }
}
