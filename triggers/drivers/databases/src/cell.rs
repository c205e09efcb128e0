//! The value of a query of a database with a binary protocol.

use neap_connect::PollError;
use neap_triggers::driver::Measured;

/// Reads a little-endian whole number of any length.
pub(crate) fn unsigned(bytes: &[u8]) -> f64 {
    bytes
        .iter()
        .rfold(0.0, |sum, byte| sum * 256.0 + f64::from(*byte))
}

/// Like [`unsigned`], in two's complement.
pub(crate) fn signed(bytes: &[u8]) -> f64 {
    match bytes.last() {
        Some(0x80..) => -1.0 - unsigned(&bytes.iter().map(|byte| !byte).collect::<Vec<_>>()),
        _ => unsigned(bytes),
    }
}

/// Reads a little-endian number of IEEE 754.
pub(crate) fn float(bytes: &[u8]) -> f64 {
    let single = bytes
        .try_into()
        .map(|bytes| f32::from_le_bytes(bytes).into());
    single
        .or(bytes.try_into().map(f64::from_le_bytes))
        .unwrap_or(f64::NAN)
}

pub(crate) fn not_a_number(name: &'static str) -> PollError {
    PollError::invalid(name, "the query must return one column with a number")
}

/// `cell` is `None` only if the protocol has said that there is no row, or that the cell is NULL.
pub(crate) fn measured(cell: Option<f64>) -> Measured {
    cell.map_or_else(Measured::empty, Measured::value)
}
