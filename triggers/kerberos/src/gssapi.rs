//! Presents a ticket to a broker (RFC 4752), with the tokens of RFC 4121.

use aws_lc_rs::constant_time::verify_slices_are_equal;
use neap_connect::{Decoder, PollError};

use crate::cipher::{Key, Usage};
use crate::der::Der;
use crate::messages::present;
use crate::ticket::Ticket;

/// The object identifier of Kerberos, and the type of the first token.
const PREFIX: &[u8] = b"\x06\x09\x2a\x86\x48\x86\xf7\x12\x01\x02\x02\x01\x00";
/// With this type, the field for a checksum carries options (RFC 4121, section 4.1.1).
const OPTIONS: u16 = 0x8003;
const INTEGRITY: u32 = 32;

/// The type of a wrap token, no flags, and a filler.
const WRAP: [u8; 4] = [5, 4, 0, 0xff];
/// Later messages get no protection from SASL. Kafka uses TLS for that.
const NO_SECURITY_LAYER: [u8; 4] = [1, 0, 0, 0];

/// The client's two messages in a login to one server.
pub struct Handshake(pub(crate) Ticket);

impl Handshake {
    /// Returns the message that presents the ticket.
    ///
    /// # Errors
    /// If the system has no random numbers.
    pub fn first_message(&self) -> Result<Vec<u8>, PollError> {
        // The flags follow an empty channel binding of 16 bytes.
        let options = [16, 0, 0, 0, 0, INTEGRITY].map(u32::to_le_bytes).concat();
        let request = present(&self.0, Usage::ServiceRequest, OPTIONS, &options)?;
        Ok(Der([PREFIX, &request.0].concat()).into_message(0).0)
    }

    /// Returns the answer to the security layers that the server `source_name` offers.
    ///
    /// # Errors
    /// If the offer is not signed with the key in the ticket.
    pub fn answer(&self, source_name: &'static str, offer: &[u8]) -> Result<Vec<u8>, PollError> {
        verify(source_name, &self.0.session_key, offer)?;
        wrap(&self.0.session_key, &NO_SECURITY_LAYER)
    }
}

/// Checks a wrap token, with which the broker proves that it could read the ticket.
pub(crate) fn verify(source_name: &'static str, key: &Key, token: &[u8]) -> Result<(), PollError> {
    let mut fields = Decoder::new(source_name, token);
    let (start, _checksum_length) = (fields.bytes(WRAP.len())?, fields.i16()?);
    let (rotation, sequence_number) = (u16::from_be_bytes(fields.array()?), fields.bytes(8)?);
    let length = NO_SECURITY_LAYER.len() + key.cipher.mac_bytes();
    let mut body = fields.bytes(length)?.to_vec();
    body.rotate_left(usize::from(rotation) % length);
    let (message, checksum) = body.split_at(NO_SECURITY_LAYER.len());
    let expected = key.checksum(Usage::ServerToken, &signed(message, start, sequence_number))?;
    verify_slices_are_equal(checksum, &expected)
        .map_err(|_| PollError::login(source_name, "it does not have the key of its principal"))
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
