//! The versions of each request that Neap has, and those of a broker.

use neap_connect::{Decoder, PollError};

use crate::wire::SOURCE_NAME;

/// A kind of request.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Api {
    ListOffsets,
    /// `ListOffsets` with an isolation level, if the broker has a version with one.
    ListStableOffsets,
    Metadata,
    OffsetFetch,
    FindCoordinator,
    SaslHandshake,
    #[allow(clippy::enum_variant_names, reason = "errors show Kafka's names")]
    ApiVersions,
    SaslAuthenticate,
}

impl Api {
    pub(crate) const fn key(self) -> i16 {
        match self {
            Self::ListOffsets | Self::ListStableOffsets => 2,
            Self::Metadata => 3,
            Self::OffsetFetch => 9,
            Self::FindCoordinator => 10,
            Self::SaslHandshake => 17,
            Self::ApiVersions => 18,
            Self::SaslAuthenticate => 36,
        }
    }

    /// Returns a version that Kafka 1.0 has, and the last one without tagged fields.
    fn range(self) -> (i16, i16) {
        match self {
            Self::ListOffsets | Self::ListStableOffsets => (1, 5),
            Self::Metadata => (4, 8),
            Self::OffsetFetch => (3, 5),
            Self::FindCoordinator => (1, 2),
            Self::SaslHandshake => (1, 1),
            Self::ApiVersions => (0, 2),
            Self::SaslAuthenticate => (0, 1),
        }
    }
}

const KEYS: usize = Api::SaslAuthenticate.key() as usize + 1;

/// The first and the last version that a broker accepts, by key.
pub(crate) struct Versions(Box<[Option<(i16, i16)>; KEYS]>);

impl Versions {
    pub(crate) fn none() -> Self {
        Self(Box::new([None; KEYS]))
    }

    /// Reads the array in a response to `ApiVersions`.
    pub(crate) fn read(fields: &mut Decoder<'_>) -> Result<Self, PollError> {
        let mut versions = Self::none();
        for _ in 0..fields.i32()? {
            let (key, first, last) = (fields.i16()?, fields.i16()?, fields.i16()?);
            if let Some(range) = versions.0.get_mut(usize::from(key.cast_unsigned())) {
                *range = Some((first, last));
            }
        }
        Ok(versions)
    }

    /// Returns the oldest common version. Newer ones only add fields, so that fewer partitions fit into a response.
    pub(crate) fn choose(&self, api: Api) -> Result<i16, PollError> {
        let (own_first, own_last) = api.range();
        // As in KEDA, a request that a server or proxy does not list is sent anyway.
        let (first, last) = self.0[api.key() as usize].unwrap_or((own_first, own_last));
        if first.max(own_first) <= last.min(own_last) {
            let wanted = match api {
                Api::ListStableOffsets => last.min(2),
                _ => own_first,
            };
            return Ok(first.max(wanted));
        }
        let reason = format!(
            "the broker has versions {first} to {last} of the request {api:?}, and Neap has {own_first} to {own_last}"
        );
        Err(PollError::invalid(SOURCE_NAME, reason))
    }
}
