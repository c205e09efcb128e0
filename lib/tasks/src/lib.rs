//! How Neap's servers supervise their tasks. Each task has a name, and no panic goes unnoticed.
//!
//! | the work | runs with | a panic |
//! |---|---|---|
//! | lasts as long as the process | [`Tasks`] | ends the process, so that Kubernetes starts it again |
//! | belongs to one object | [`isolate`], [`isolate_future`] | is returned, for the status of that object |
//! | belongs to one connection or request | [`spawn`], [`counted`] | ends that connection or request |
//!
//! All of them log the panic, and count it in the metric of [`PanicCollector`].
#![forbid(unsafe_code)]

mod panics;
mod supervisor;

pub use panics::{Panic, PanicCollector, counted, isolate, isolate_future, spawn};
pub use supervisor::{TaskEnded, Tasks};
