//! Names of routes.

use std::collections::BTreeMap;
use std::fmt;

use neap_units::ObjectKey;

use crate::trigger::ScaleTrigger;

/// Kind of the object that defines a route.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum RouteKind {
    /// `HTTPScaledObject`.
    HttpScaledObject,
    /// `InterceptorRoute`.
    InterceptorRoute,
}

impl RouteKind {
    /// Returns the kind as written in manifests.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::HttpScaledObject => "HTTPScaledObject",
            Self::InterceptorRoute => "InterceptorRoute",
        }
    }

    /// Returns the field of a trigger's metadata that names an object of this kind.
    pub fn metadata_field(self) -> &'static str {
        match self {
            Self::HttpScaledObject => "httpScaledObject",
            Self::InterceptorRoute => "interceptorRoute",
        }
    }
}

/// Identifies a route by the object that defines it.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct RouteId {
    /// Kind of the object.
    pub kind: RouteKind,
    /// Namespace and name of the object.
    pub object: ObjectKey,
}

impl RouteId {
    /// Creates the id of the route that an object defines.
    pub fn new(kind: RouteKind, object: ObjectKey) -> Self {
        Self { kind, object }
    }

    /// Returns the route that a trigger refers to. `namespace` is that of the object with the trigger.
    pub fn of_trigger(
        trigger_type: &str,
        metadata: &BTreeMap<String, String>,
        namespace: &str,
    ) -> Option<Self> {
        if trigger_type != "external-push" {
            return None;
        }
        // As in the add-on, an InterceptorRoute takes precedence.
        let kinds = [RouteKind::InterceptorRoute, RouteKind::HttpScaledObject];
        kinds.into_iter().find_map(|kind| {
            let name = metadata.get(kind.metadata_field())?.trim();
            (!name.is_empty()).then(|| Self::new(kind, ObjectKey::new(namespace, name)))
        })
    }

    /// Parses the text that `Display` writes. Returns `None` if it is not the id of a route.
    pub fn parse(text: &str) -> Option<Self> {
        let mut parts = text.splitn(3, '/');
        let kind = match parts.next()? {
            "httpscaledobject" => RouteKind::HttpScaledObject,
            "interceptorroute" => RouteKind::InterceptorRoute,
            _ => return None,
        };
        let (namespace, name) = (parts.next()?, parts.next()?);
        let is_name = |text: &str| !text.is_empty() && text.len() <= 253 && !text.contains('/');
        (is_name(namespace) && is_name(name))
            .then(|| Self::new(kind, ObjectKey::new(namespace, name)))
    }
}

impl ScaleTrigger {
    /// Returns the route whose requests the trigger measures. `namespace` is that of the object with the trigger.
    pub fn route(&self, namespace: &str) -> Option<RouteId> {
        RouteId::of_trigger(&self.type_, &self.metadata, namespace)
    }
}

/// Formats `KIND/NAMESPACE/NAME`, such as `httpscaledobject/default/podinfo`.
impl fmt::Display for RouteId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = match self.kind {
            RouteKind::HttpScaledObject => "httpscaledobject",
            RouteKind::InterceptorRoute => "interceptorroute",
        };
        write!(f, "{kind}/{}", self.object)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_is_parsed_as_it_is_written() {
        for text in ["httpscaledobject/shop/web", "interceptorroute/shop/web"] {
            assert_eq!(RouteId::parse(text).unwrap().to_string(), text);
        }
        for text in [
            "",
            "pod/shop/web",
            "httpscaledobject/shop",
            "httpscaledobject//web",
            "httpscaledobject/shop/",
            "httpscaledobject/shop/web/x",
        ] {
            assert_eq!(RouteId::parse(text), None, "{text}");
        }
    }
}
