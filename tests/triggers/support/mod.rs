//! What the tests have in common.

mod blocked;
mod counters;
mod foreign;
mod push;
mod relay;
mod row;
mod scripted;
mod servers;
mod trigger;
mod world;

pub(crate) use blocked::round_robin;
pub(crate) use counters::{START, partitioned, shared};
pub(crate) use foreign::{Answer, FOREIGN};
pub(crate) use relay::{AUTHORITY, Front, Mode, Relay, with_certificate};
pub(crate) use row::Row;
pub(crate) use scripted::{Scripted, configure};
pub(crate) use servers::{
    DEADLINE, eventually, installed, java, java_at, python, run, start, unused_address,
};
pub(crate) use trigger::Trigger;
pub(crate) use world::World;
