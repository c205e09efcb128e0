//! Splits and joins values in DER. yasna must not split them: its `read_der` overflows on a length near 2^64.

use pkcs8::der::{AnyRef, Decode, Reader, SliceReader};

/// Returns a value without its tag and length.
pub(super) fn content(der: &[u8]) -> Option<&[u8]> {
    AnyRef::from_der(der).ok().map(AnyRef::value)
}

/// Returns the values in a sequence.
pub(super) fn items(der: &[u8]) -> Option<Vec<&[u8]>> {
    let (mut rest, mut items) = (SliceReader::new(content(der)?).ok()?, Vec::new());
    while !rest.is_finished() {
        items.push(rest.tlv_bytes().ok()?);
    }
    Some(items)
}

/// Returns the first values in a sequence.
pub(super) fn fields<const N: usize>(der: &[u8]) -> Option<[&[u8]; N]> {
    items(der)?.first_chunk().copied()
}

/// Returns the object identifier with which a sequence begins.
pub(super) fn kind(der: &[u8]) -> Option<Vec<u64>> {
    let [id] = fields(der)?;
    let id = yasna::parse_der(id, |der| der.read_oid()).ok()?;
    Some(id.into_components())
}

pub(super) fn sequence(items: &[impl AsRef<[u8]>]) -> Vec<u8> {
    yasna::construct_der(|der| {
        der.write_sequence(|list| {
            for item in items {
                list.next().write_der(item.as_ref());
            }
        });
    })
}

pub(super) fn octets(bytes: &[u8]) -> Vec<u8> {
    yasna::construct_der(|der| der.write_bytes(bytes))
}

pub(super) fn identifier(arcs: &[u64]) -> Vec<u8> {
    yasna::encode_der(&yasna::models::ObjectIdentifier::from_slice(arcs))
}
