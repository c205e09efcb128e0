//! Decides which route a request belongs to, with the precedence of KEDA's HTTP add-on.
//!
//! 1. The host decides first: the exact name, then wildcards from the most to the least specific, then `*`.
//! 2. Then the path: the longest prefix in whole segments that any route of that host has.
//! 3. Then the headers: among the routes with that prefix, those with more conditions come first, and
//!    the first whose conditions hold gets the request. If none does, the next host is tried, not a
//!    shorter prefix.
//!
//! Unlike in the add-on, a request stays with the namespaces that have a route for its most specific host. Otherwise `*`
//! would get the cookies of other namespaces' hosts.

mod entry;
mod host;
mod matcher;
mod path;
mod table;

pub(crate) use matcher::Matcher;
pub(crate) use table::Table;
