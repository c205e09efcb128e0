//! `neap ui`: connects the page of `neap-ui` to a coordinator, and opens it.

mod browser;
mod command;
mod connection;

#[cfg(target_os = "linux")]
pub(crate) use command::serve_in_background;
pub(crate) use command::{UiArgs, run};
