//! What happens to the requests of an InterceptorRoute while no pod is ready.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::errors::Errors;
use super::service::{RouteService, ServicePort, service_name};
use super::static_response::StaticResponse;
use crate::open_enum::open_enum;

/// What happens to requests while no pod is ready.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ColdStart {
    /// Service that answers if no pod becomes ready in time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fallback: Option<ColdStartFallback>,
    /// Response that is sent instead of waiting.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub placeholder: Option<ColdStartPlaceholder>,
    /// Maximum number of requests that wait in one interceptor. Defaults to that of the interceptors.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub max_pending_requests: Option<i32>,
    /// How further requests are answered: Reject (status 503, the default), Placeholder or Fallback.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub overflow: Option<Overflow>,
}

open_enum! {
    /// How requests are answered if too many wait.
    Overflow {
        /// With status 503.
        Reject = "Reject",
        /// With the placeholder.
        Placeholder = "Placeholder",
        /// By the fallback Service. The add-on does not have this value.
        Fallback = "Fallback",
    }
}

/// What answers if no pod becomes ready in time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ColdStartFallback {
    /// A Service in the same namespace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<ServiceRef>,
}

/// A Service and its port.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ServiceRef {
    /// Name of the Service.
    pub name: String,
    /// Port of the Service.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub port: Option<i32>,
    /// Name of the Service's port, instead of its number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub port_name: Option<String>,
}

/// What is sent instead of waiting.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ColdStartPlaceholder {
    /// The response. Its status defaults to 503.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub response: Option<StaticResponse>,
}

impl ColdStart {
    pub(super) fn fallback(&self, errors: &mut Errors) -> Option<RouteService> {
        let service = self.fallback.as_ref()?.service.as_ref()?;
        let path = "spec.coldStart.fallback.service";
        Some(RouteService {
            name: service_name(&format!("{path}.name"), &service.name, errors),
            port: ServicePort::either(path, service.port, service.port_name.as_deref(), errors),
        })
    }

    pub(super) fn placeholder(&self, errors: &mut Errors) -> Option<StaticResponse> {
        let response = self.placeholder.as_ref()?.response.as_ref()?;
        Some(response.or_default("spec.coldStart.placeholder.response", errors))
    }

    pub(super) fn overflow(&self, errors: &mut Errors) -> Overflow {
        let overflow = self.overflow.clone().unwrap_or(Overflow::Reject);
        let allowed = match overflow {
            Overflow::Placeholder if self.placeholder.is_none() => {
                "it needs spec.coldStart.placeholder"
            }
            Overflow::Fallback if self.fallback.is_none() => "it needs spec.coldStart.fallback",
            Overflow::Other(_) => "it must be Reject, Placeholder or Fallback",
            _ => return overflow,
        };
        errors.add("spec.coldStart.overflow", &overflow, allowed);
        Overflow::Reject
    }
}
