//! Converts Services.

use std::sync::Arc;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;

use super::objects::{PartialService, PartialServicePort};
use crate::Selector;
use crate::service::{AppProtocol, IpFamily, PublishedPort, ServiceInfo, ServiceName, TargetPort};

/// Converts a Service.
pub fn service_info(service: &PartialService) -> ServiceInfo {
    let spec = &service.spec;
    let selector = LabelSelector {
        match_labels: Some(spec.selector.clone()),
        match_expressions: None,
    };
    ServiceInfo {
        selector: Selector::from_object(&selector)
            .ok()
            .filter(|_| !spec.selector.is_empty()),
        ports: spec.ports.iter().map(published_port).collect(),
        publishes_not_ready: spec.publish_not_ready_addresses,
        family: match spec.ip_families.first().map(String::as_str) {
            Some("IPv4") => Some(IpFamily::V4),
            Some("IPv6") => Some(IpFamily::V6),
            _ => None,
        },
        address: spec.cluster_ip.as_ref().and_then(|ip| ip.parse().ok()),
        is_dual_stack: spec.ip_families.len() > 1,
        name: match (spec.type_.as_deref(), spec.cluster_ip.as_deref()) {
            (Some("ExternalName"), _) => ServiceName::Unusable,
            (_, Some("None")) => ServiceName::Pods,
            _ => ServiceName::ClusterIp,
        },
    }
}

fn published_port(port: &PartialServicePort) -> PublishedPort {
    let number = |number: i32| u16::try_from(number).unwrap_or_default();
    PublishedPort {
        name: port.name.as_deref().map(Arc::from),
        number: number(port.port),
        target: match &port.target_port {
            Some(IntOrString::Int(target)) if *target != 0 => TargetPort::Number(number(*target)),
            Some(IntOrString::String(name)) => TargetPort::Name(name.as_str().into()),
            _ => TargetPort::Number(number(port.port)),
        },
        protocol: protocol(port),
    }
}

fn protocol(port: &PartialServicePort) -> AppProtocol {
    let name = port
        .app_protocol
        .as_deref()
        .unwrap_or_default()
        .to_ascii_lowercase();
    AppProtocol {
        http2: matches!(&*name, "kubernetes.io/h2c" | "grpc" | "grpcs"),
        tls: matches!(&*name, "https" | "kubernetes.io/wss" | "grpcs"),
    }
}
