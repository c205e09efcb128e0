//! Decodes objects one by one, so that one that cannot be decoded does not hide the others.

use std::fmt;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ListMeta;
use kube::api::{Api, ListParams, Request};
use neap_tasks::isolate;
use serde::Deserialize;
use serde::de::{DeserializeOwned, Error};
use serde_json::Value;
use serde_json::value::RawValue;

/// One page of a list.
#[derive(Debug)]
pub struct ObjectPage<K> {
    /// The objects that could be decoded.
    pub objects: Vec<K>,
    /// The other objects.
    pub undecodable: Vec<UndecodableObject>,
    /// The `resourceVersion` of the list, and the token of the next page.
    pub metadata: ListMeta,
}

/// An object that cannot be decoded, for example because its fields are nested too deeply.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UndecodableObject {
    /// Namespace. Empty for a cluster-scoped object.
    pub namespace: String,
    /// Name.
    pub name: String,
    /// Message of the decoder.
    pub reason: String,
}

impl<K: kube::Resource + Clone + DeserializeOwned> ObjectPage<K> {
    /// Reads one page from the API server.
    ///
    /// # Errors
    /// The API server cannot be reached, refuses the request, or does not respond with a list.
    pub async fn read(api: &Api<K>, params: &ListParams) -> kube::Result<Self> {
        let request = Request::new(api.resource_url());
        let request = if K::metadata_api() {
            request.list_metadata(params)
        } else {
            request.list(params)
        };
        let request = request.map_err(kube::Error::BuildRequest)?;
        let text = api.clone().into_client().request_text(request).await?;
        Self::decode(&text).map_err(kube::Error::SerdeError)
    }

    fn decode(text: &str) -> serde_json::Result<Self> {
        let page: RawPage = serde_json::from_str(text)?;
        let mut objects = Vec::new();
        let mut undecodable = Vec::new();
        for object in page.items.unwrap_or_default() {
            match decode(object.get(), "/metadata") {
                Ok(object) => objects.push(object),
                Err(error) => undecodable.push(UndecodableObject::new(object.get(), &error)),
            }
        }
        Ok(Self {
            objects,
            undecodable,
            metadata: page.metadata,
        })
    }
}

/// Decodes an object or a watch event. `metadata` is the JSON pointer to the metadata of the object.
///
/// Everybody who may change an object can write a time into its managed fields that Neap cannot represent. So an object
/// that cannot be decoded with them is decoded without them. A panic is an error of that object.
pub(crate) fn decode<T: DeserializeOwned>(text: &str, metadata: &str) -> serde_json::Result<T> {
    let without_managed_fields = || {
        let mut value: Value = serde_json::from_str(text).ok()?;
        let metadata = value.pointer_mut(metadata)?.as_object_mut()?;
        metadata.remove("managedFields")?;
        serde_json::from_value(value).ok()
    };
    let decoded = isolate("decoding", || {
        serde_json::from_str(text).or_else(|error| without_managed_fields().ok_or(error))
    });
    decoded.unwrap_or_else(|panic| Err(Error::custom(panic)))
}

impl UndecodableObject {
    /// Describes the object of the watch event `text`, whose decoding failed with `error`.
    pub(crate) fn of_event(text: &str, error: &serde_json::Error) -> Self {
        let event = serde_json::from_str::<RawEvent>(text);
        Self::new(event.map_or("", |event| event.object.get()), error)
    }

    /// Describes the object `text`, whose decoding failed with `error`.
    fn new(text: &str, error: &serde_json::Error) -> Self {
        let metadata = serde_json::from_str::<Named>(text).map(|object| object.metadata);
        let Name { namespace, name } = metadata.unwrap_or_default();
        Self {
            namespace: namespace.unwrap_or_default(),
            name: name.unwrap_or_default(),
            reason: error.to_string(),
        }
    }
}

impl fmt::Display for UndecodableObject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let slash = if self.namespace.is_empty() { "" } else { "/" };
        let Self {
            namespace,
            name,
            reason,
        } = self;
        write!(f, "{namespace}{slash}{name} cannot be decoded: {reason}")
    }
}

#[derive(Deserialize)]
struct RawPage<'a> {
    #[serde(default)]
    metadata: ListMeta,
    #[serde(borrow)]
    items: Option<Vec<&'a RawValue>>,
}

#[derive(Deserialize)]
struct RawEvent<'a> {
    #[serde(borrow)]
    object: &'a RawValue,
}

/// The fields that identify an object. The decoder skips all others, however deeply they are nested.
#[derive(Deserialize)]
struct Named {
    metadata: Name,
}

#[derive(Deserialize, Default)]
struct Name {
    namespace: Option<String>,
    name: Option<String>,
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Fragile;

    impl<'de> Deserialize<'de> for Fragile {
        fn deserialize<D: serde::Deserializer<'de>>(_: D) -> Result<Self, D::Error> {
            panic!("no unit")
        }
    }

    #[test]
    fn a_panic_makes_the_object_undecodable() {
        let event = r#"{"object": {"metadata": {"namespace": "shop", "name": "web"}}}"#;
        let error = decode::<Fragile>(event, "/object/metadata").err().unwrap();
        assert!(!error.is_eof(), "the watch continues");
        assert_eq!(
            UndecodableObject::of_event(event, &error).to_string(),
            "shop/web cannot be decoded: a bug in Neap: decoding panicked: no unit"
        );
    }
}
