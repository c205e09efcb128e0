//! Lets the members of groups sleep and wake with their routes. See `docs/internals/groups.md`.
//!
//! Start reading at [`state::State`], from which all else follows. [`namespace`] feeds it, and acts on it.

mod controller;
mod group;
mod member;
mod memory;
mod namespace;
mod reconcile_context;
mod required_actions;
mod role;
mod state;
mod status;
mod warnings;
mod writes;

pub use controller::GroupController;
