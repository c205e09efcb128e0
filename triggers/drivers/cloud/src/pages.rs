//! Lists that come in pages.

use neap_connect::PollError;

/// Maximum number of pages in one poll. A server could name another page forever.
pub(crate) const MAX_PAGES: usize = 500;

pub(crate) fn too_many_pages(source_name: &'static str) -> PollError {
    PollError::invalid(source_name, format!("it has more than {MAX_PAGES} pages"))
}
