//! Certificates with their key in PKCS #12 (RFC 7292), known as PFX.
//!
//! General readers do as much work as a file asks for. This one decrypts at most one key and two other parts.

use yasna::{ASN1Result, BERReader, Tag, parse_der};

use super::encrypted_key::{algorithm, decrypt, decrypt_der, to_pem};

/// One part has the key, and another one the certificates.
const MAX_PARTS: usize = 2;

// The last number of the object identifier of a part, or of a bag in it.
const ENCRYPTED_PART: u64 = 6;
const KEY: u64 = 1;
const ENCRYPTED_KEY: u64 = 2;
const CERTIFICATE: u64 = 3;

/// Returns the key and the certificates in PEM. Returns `None` for a wrong password or another format.
pub(crate) fn unpack(file: &[u8], password: &str) -> Option<String> {
    let (_version, (_, content), _mac) = parse_der(file, |der| {
        der.read_sequence(|file| {
            Ok((
                file.next().read_u8()?,
                typed(file.next())?,
                file.read_optional(|der| der.read_der())?,
            ))
        })
    })
    .ok()?;
    let (mut key, mut certificates) = (None, String::new());
    for (kind, part) in typed_list(&octets(&content)?)?.iter().take(MAX_PARTS) {
        let bags = if *kind == ENCRYPTED_PART {
            decrypt_part(part, password)?
        } else {
            octets(part)?
        };
        for (kind, bag) in typed_list(&bags)? {
            match kind {
                KEY => key = Some(to_pem("PRIVATE KEY", &bag)),
                ENCRYPTED_KEY if key.is_none() => key = Some(decrypt_der(&bag, password)?),
                CERTIFICATE => {
                    certificates +=
                        &to_pem("CERTIFICATE", &octets(&parse_der(&bag, typed).ok()?.1)?)
                }
                _ => {}
            }
        }
    }
    Some(key? + &certificates)
}

fn decrypt_part(part: &[u8], password: &str) -> Option<Vec<u8>> {
    let (algorithm, data) = parse_der(part, |der| {
        der.read_sequence(|part| {
            let _version = part.next().read_u8()?;
            part.next().read_sequence(|content| {
                let (_kind, algorithm) = (content.next().read_oid()?, algorithm(content.next())?);
                Ok((
                    algorithm,
                    content
                        .next()
                        .read_tagged_implicit(Tag::context(0), |der| der.read_bytes())?,
                ))
            })
        })
    })
    .ok()?;
    decrypt(&algorithm, data, password)
}

/// Reads the kind and the DER of a value.
fn typed(der: BERReader<'_, '_>) -> ASN1Result<(u64, Vec<u8>)> {
    der.read_sequence(|fields| {
        let kind = fields
            .next()
            .read_oid()?
            .into_components()
            .pop()
            .unwrap_or_default();
        let value = fields
            .next()
            .read_tagged(Tag::context(0), |der| der.read_der())?;
        let _attributes = fields.read_optional(|der| der.read_der())?;
        Ok((kind, value))
    })
}

fn typed_list(der: &[u8]) -> Option<Vec<(u64, Vec<u8>)>> {
    parse_der(der, |der| der.collect_sequence_of(typed)).ok()
}

fn octets(der: &[u8]) -> Option<Vec<u8>> {
    yasna::decode_der(der).ok()
}
