//! What the commands of `neap` share: their error, their clock, and how they print tables, durations, reasons and sizes.
#![forbid(unsafe_code)]

pub mod clock;
pub mod duration;
pub mod error;
pub mod reason;
pub mod size;
pub mod table;
