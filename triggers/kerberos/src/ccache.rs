//! The file in which `kinit` stores tickets.

use neap_connect::{Decoder, FieldError, PollError};

use crate::cipher::Key;
use crate::der::Der;
use crate::error::SOURCE_NAME;
use crate::ticket::{Principal, Ticket};

const VERSION: [u8; 2] = [5, 4];

pub(crate) fn granting_ticket(file: &[u8]) -> Result<Ticket, FieldError> {
    let ticket = file
        .strip_prefix(&VERSION)
        .and_then(|rest| find(&mut Decoder::new(SOURCE_NAME, rest)).ok());
    ticket.ok_or_else(|| {
        FieldError::redacted(
            "ccacheName",
            "its file must have a ticket of krbtgt with AES; see klist -e",
        )
    })
}

fn find(file: &mut Decoder<'_>) -> Result<Ticket, PollError> {
    let header_length = file.i16()?;
    let (_header, owner) = (file.bytes(header_length)?, principal(file)?);
    loop {
        let (client, server) = (principal(file)?, principal(file)?);
        let key = Key::new(file.i16()?.into(), file.sized_bytes()?);
        let _times_and_flags = file.bytes(21)?;
        let (_addresses, _authorizations) = (skip_list(file)?, skip_list(file)?);
        let (sealed, _second_ticket) = (Der(file.sized_bytes()?.to_vec()), file.sized_bytes()?);
        if let Some(session_key) = key.filter(|_| server.granted_realm() == Some(&owner.realm)) {
            return Ok(Ticket {
                client,
                server,
                session_key,
                sealed,
            });
        }
    }
}

fn principal(file: &mut Decoder<'_>) -> Result<Principal, PollError> {
    let (_name_type, count) = (file.i32()?, file.i32()?);
    let mut text = || file.sized_bytes().map(String::from_utf8_lossy);
    let realm = text()?;
    let parts: Vec<_> = (0..count).map(|_| text()).collect::<Result<_, _>>()?;
    Ok(Principal::new(parts, &realm))
}

fn skip_list(file: &mut Decoder<'_>) -> Result<(), PollError> {
    for _ in 0..file.i32()? {
        let (_kind, _value) = (file.i16()?, file.sized_bytes()?);
    }
    Ok(())
}
