//! The coordinator in a cluster: wires [`neap_service`], the API server and the controllers together, and contains no
//! logic of theirs.

pub mod config;
pub mod kubernetes;
pub mod process;

mod capacity;
mod controllers;
mod size_flags;
mod startup_health;
