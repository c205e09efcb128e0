//! Presents a ticket to a broker (RFC 4752), with the tokens of RFC 4121.

use aws_lc_rs::constant_time::verify_slices_are_equal;
use neap_connect::{Decoder, PollError};

use super::cipher::{Key, Usage};
use super::der::Der;
use super::messages::present;
use super::ticket::Ticket;
use crate::broker::Broker;
use crate::wire::SOURCE_NAME;

/// The object identifier of Kerberos, and the type of the first token.
const PREFIX: &[u8] = b"\x06\x09\x2a\x86\x48\x86\xf7\x12\x01\x02\x02\x01\x00";
/// With this type, the field for a checksum carries options (RFC 4121, section 4.1.1).
const OPTIONS: u16 = 0x8003;
const INTEGRITY: u32 = 32;

/// The type of a wrap token, no flags, and a filler.
const WRAP: [u8; 4] = [5, 4, 0, 0xff];
/// Later messages get no protection from SASL. Kafka uses TLS for that.
const NO_SECURITY_LAYER: [u8; 4] = [1, 0, 0, 0];

pub(super) async fn log_in(broker: &mut Broker, ticket: &Ticket) -> Result<(), PollError> {
    // The flags follow an empty channel binding of 16 bytes.
    let options = [16, 0, 0, 0, 0, INTEGRITY].map(u32::to_le_bytes).concat();
    let request = present(ticket, Usage::ServiceRequest, OPTIONS, &options)?;
    broker.begin_sasl("GSSAPI").await?;
    let mut offer = broker
        .authenticate(Der([PREFIX, &request.0].concat()).into_message(0).0)
        .await?;
    if offer.is_empty() {
        offer = broker.authenticate("").await?;
    }
    verify(&ticket.session_key, &offer)?;
    broker
        .authenticate(wrap(&ticket.session_key, &NO_SECURITY_LAYER)?)
        .await
        .map(drop)
}

/// Checks a wrap token, with which the broker proves that it could read the ticket.
fn verify(key: &Key, token: &[u8]) -> Result<(), PollError> {
    let mut fields = Decoder::new(SOURCE_NAME, token);
    let (start, _checksum_length) = (fields.bytes(WRAP.len())?, fields.i16()?);
    let (rotation, sequence_number) = (u16::from_be_bytes(fields.array()?), fields.bytes(8)?);
    let length = NO_SECURITY_LAYER.len() + key.cipher.mac_bytes();
    let mut body = fields.bytes(length)?.to_vec();
    body.rotate_left(usize::from(rotation) % length);
    let (message, checksum) = body.split_at(NO_SECURITY_LAYER.len());
    let expected = key.checksum(Usage::ServerToken, &signed(message, start, sequence_number))?;
    verify_slices_are_equal(checksum, &expected)
        .map_err(|_| PollError::login(SOURCE_NAME, "it does not have the key of its principal"))
}

fn wrap(key: &Key, message: &[u8]) -> Result<Vec<u8>, PollError> {
    let (rotation, sequence_number) = ([0; 2], [0; 8]);
    let checksum = key.checksum(
        Usage::ClientToken,
        &signed(message, &WRAP, &sequence_number),
    )?;
    Ok([
        &WRAP[..],
        &(checksum.len() as u16).to_be_bytes(),
        &rotation,
        &sequence_number,
        message,
        &checksum,
    ]
    .concat())
}

/// The checksum covers the header too, with zeros for length and rotation.
fn signed(message: &[u8], start: &[u8], sequence_number: &[u8]) -> Vec<u8> {
    [message, start, &[0; 4], sequence_number].concat()
}
