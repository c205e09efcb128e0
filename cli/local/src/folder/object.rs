//! From YAML documents to objects.

use std::fmt;
use std::path::Path;

use k8s_openapi::api::apps::v1::{Deployment, StatefulSet};
use k8s_openapi::api::core::v1::{ConfigMap, Secret, Service};
use neap_api::http::{HttpScaledObject, InterceptorRoute, InvalidRoute};
use neap_api::{ClusterTriggerAuthentication, ScaledObject, TriggerAuthentication};
use neap_cluster::ConfigData;
use neap_manifest::{Document, ManifestError};
use neap_units::ObjectKey;

use crate::ids::stable_uid;
use crate::report::{Fault, Location};
use crate::workload::{Workload, WorkloadId, WorkloadKind, WorkloadSpec};

/// Namespace of objects without `metadata.namespace`.
const DEFAULT_NAMESPACE: &str = "default";
/// Maximum length of the name of an object.
const MAX_NAME_LENGTH: usize = 253;

/// Supported kinds, in the order in which objects are applied: an object comes after those that it refers to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(super) enum Kind {
    Secret,
    ConfigMap,
    Service,
    Deployment,
    StatefulSet,
    TriggerAuthentication,
    ClusterTriggerAuthentication,
    InterceptorRoute,
    HttpScaledObject,
    ScaledObject,
}

impl Kind {
    const ALL: [Self; 10] = [
        Self::ScaledObject,
        Self::HttpScaledObject,
        Self::InterceptorRoute,
        Self::TriggerAuthentication,
        Self::ClusterTriggerAuthentication,
        Self::Deployment,
        Self::StatefulSet,
        Self::Service,
        Self::Secret,
        Self::ConfigMap,
    ];

    fn of(document: &Document) -> Option<Self> {
        Self::ALL
            .into_iter()
            .find(|kind| document.is(kind.api_group(), kind.name()))
    }

    fn api_group(self) -> &'static str {
        match self {
            Self::Secret | Self::ConfigMap | Self::Service => "",
            Self::Deployment | Self::StatefulSet => "apps",
            Self::TriggerAuthentication
            | Self::ClusterTriggerAuthentication
            | Self::ScaledObject => "keda.sh",
            Self::HttpScaledObject | Self::InterceptorRoute => "http.keda.sh",
        }
    }

    fn name(self) -> &'static str {
        match self {
            Self::Secret => "Secret",
            Self::ConfigMap => "ConfigMap",
            Self::Service => "Service",
            Self::Deployment => "Deployment",
            Self::StatefulSet => "StatefulSet",
            Self::TriggerAuthentication => "TriggerAuthentication",
            Self::ClusterTriggerAuthentication => "ClusterTriggerAuthentication",
            Self::ScaledObject => "ScaledObject",
            Self::HttpScaledObject => "HTTPScaledObject",
            Self::InterceptorRoute => "InterceptorRoute",
        }
    }
}

/// Kind, namespace and name of an object. The namespace of a cluster-scoped object is empty.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(super) struct ObjectId {
    pub(super) kind: Kind,
    pub(super) key: ObjectKey,
}

impl ObjectId {
    /// Returns the id of a Deployment or StatefulSet, and `None` for other kinds.
    pub(super) fn workload(&self) -> Option<WorkloadId> {
        let kind = match self.kind {
            Kind::Deployment => WorkloadKind::Deployment,
            Kind::StatefulSet => WorkloadKind::StatefulSet,
            _ => return None,
        };
        Some(WorkloadId {
            kind,
            key: self.key.clone(),
        })
    }
}

impl fmt::Display for ObjectId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.key.namespace.is_empty() {
            write!(f, "{} {}", self.kind.name(), self.key.name)
        } else {
            write!(f, "{} {}", self.kind.name(), self.key)
        }
    }
}

/// A parsed object.
#[derive(Debug, Clone)]
pub(super) enum ParsedObject {
    Secret(ConfigData),
    ConfigMap(ConfigData),
    Service(Box<Service>),
    Workload(Box<Workload>),
    TriggerAuthentication(Box<TriggerAuthentication>),
    ClusterTriggerAuthentication(Box<ClusterTriggerAuthentication>),
    ScaledObject(Box<ScaledObject>),
    HttpScaledObject(Box<HttpScaledObject>),
    InterceptorRoute(Box<InterceptorRoute>),
}

/// Why a document has no [`ObjectId`].
pub(super) enum IdentifyError {
    /// `neap up` does not use objects of this kind.
    UnusedKind(Box<Fault>),
    /// The kind is supported, but the name is missing or invalid.
    InvalidName(Box<Fault>),
}

/// Returns the location of line `line` of the document's file.
pub(super) fn location(document: &Document, line: usize) -> Location {
    Location {
        file: document.file.clone(),
        line: Some(line),
    }
}

/// Returns kind, namespace and name of `document`.
pub(super) fn identify(document: &Document) -> Result<ObjectId, IdentifyError> {
    let (api_version, kind_name) = (&document.head.api_version, &document.head.kind);
    let name = document.head.name();
    let subject = format!("{kind_name} {name}");
    let fault = |subject: String, field: &str, message: String, advice: String| {
        Box::new(Fault {
            subject,
            location: location(document, document.line_of(field)),
            field: Some(field.to_owned()),
            message,
            advice,
        })
    };
    let Some(kind) = Kind::of(document) else {
        let supported: Vec<&str> = Kind::ALL.into_iter().map(Kind::name).collect();
        return Err(IdentifyError::UnusedKind(fault(
            subject,
            "kind",
            format!("neap up ignores {kind_name:?} of apiVersion {api_version:?}"),
            format!("it uses {}", supported.join(", ")),
        )));
    };
    if name.is_empty() {
        return Err(IdentifyError::InvalidName(fault(
            format!("{kind_name} without a name, line {}", document.line()),
            "metadata.name",
            "it is missing".to_owned(),
            "write a name".to_owned(),
        )));
    }
    let namespace = match kind {
        Kind::ClusterTriggerAuthentication => "",
        _ => document.head.namespace().unwrap_or(DEFAULT_NAMESPACE),
    };
    let has_valid_characters = |text: &str| {
        text.chars()
            .all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-' || c == '.')
    };
    if !has_valid_characters(name)
        || !has_valid_characters(namespace)
        || name.len() > MAX_NAME_LENGTH
    {
        return Err(IdentifyError::InvalidName(fault(
            subject,
            "metadata.name",
            format!("{name:?} in namespace {namespace:?} is not a valid name"),
            format!("use a-z, 0-9, - and ., and at most {MAX_NAME_LENGTH} characters"),
        )));
    }
    Ok(ObjectId {
        kind,
        key: ObjectKey::new(namespace, name),
    })
}

/// Parses `document`, whose id is `id`.
pub(super) fn parse_object(
    document: &Document,
    id: &ObjectId,
    folder: &Path,
) -> Result<ParsedObject, Box<Fault>> {
    let parse_fault = |error: ManifestError| {
        Box::new(Fault {
            subject: id.to_string(),
            location: Location {
                file: error.file,
                line: error.line,
            },
            field: error.field,
            message: error.message,
            advice: "correct it; the last valid version stays in effect".to_owned(),
        })
    };
    let route_fault = |error: InvalidRoute| {
        parse_fault(ManifestError {
            file: document.file.clone(),
            line: Some(document.line()),
            field: None,
            message: error.to_string(),
        })
    };
    let namespace = Some(id.key.namespace.to_string()).filter(|text| !text.is_empty());
    macro_rules! parse_custom_resource {
        ($type:ident $(, $route:ident)?) => {{
            let mut object: $type = document.parse().map_err(parse_fault)?;
            $(object.$route().map_err(route_fault)?;)?
            object.metadata.namespace = namespace;
            object.metadata.uid = Some(stable_uid(id.kind.name(), &id.key));
            Ok(ParsedObject::$type(Box::new(object)))
        }};
    }
    match id.kind {
        Kind::Secret => {
            let object: Secret = document.parse().map_err(parse_fault)?;
            let data = object.data.unwrap_or_default().into_iter();
            let mut data: ConfigData = data.map(|(key, value)| (key, value.0)).collect();
            let text = object.string_data.unwrap_or_default().into_iter();
            data.extend(text.map(|(key, value)| (key, value.into_bytes())));
            Ok(ParsedObject::Secret(data))
        }
        Kind::ConfigMap => {
            let object: ConfigMap = document.parse().map_err(parse_fault)?;
            let text = object.data.unwrap_or_default().into_iter();
            let mut data: ConfigData = text.map(|(key, value)| (key, value.into_bytes())).collect();
            let binary = object.binary_data.unwrap_or_default().into_iter();
            data.extend(binary.map(|(key, value)| (key, value.0)));
            Ok(ParsedObject::ConfigMap(data))
        }
        Kind::Service => {
            let mut object: Service = document.parse().map_err(parse_fault)?;
            object.metadata.namespace = namespace;
            Ok(ParsedObject::Service(Box::new(object)))
        }
        Kind::Deployment => {
            let object: Deployment = document.parse().map_err(parse_fault)?;
            check_workload(document, id, WorkloadSpec::from_deployment(object), folder)
        }
        Kind::StatefulSet => {
            let object: StatefulSet = document.parse().map_err(parse_fault)?;
            let spec = WorkloadSpec::from_stateful_set(object);
            check_workload(document, id, spec, folder)
        }
        Kind::TriggerAuthentication => parse_custom_resource!(TriggerAuthentication),
        Kind::ClusterTriggerAuthentication => parse_custom_resource!(ClusterTriggerAuthentication),
        Kind::ScaledObject => parse_custom_resource!(ScaledObject),
        Kind::HttpScaledObject => parse_custom_resource!(HttpScaledObject, route),
        Kind::InterceptorRoute => parse_custom_resource!(InterceptorRoute, route),
    }
}

fn check_workload(
    document: &Document,
    id: &ObjectId,
    spec: WorkloadSpec,
    folder: &Path,
) -> Result<ParsedObject, Box<Fault>> {
    let command_line = document.line_of("spec.template.spec.containers.command");
    Workload::new(
        spec,
        id.key.clone(),
        location(document, document.line()),
        location(document, command_line),
        folder.to_owned(),
    )
    .map(|workload| ParsedObject::Workload(Box::new(workload)))
    .map_err(|invalid| {
        let line = document.line_of(&invalid.field);
        Box::new(invalid.into_fault(id.to_string(), location(document, line)))
    })
}
