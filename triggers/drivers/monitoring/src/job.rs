//! Queries that a server runs in the background.

use std::sync::Arc;

use neap_connect::Http;
use reqwest::RequestBuilder;

/// Ends a job at the server when dropped, so also if its poll times out. An account may have only few jobs at once.
pub(crate) struct Job(Option<(Arc<Http>, RequestBuilder)>);

impl Job {
    pub(crate) fn ended_by(http: &Arc<Http>, request: RequestBuilder) -> Self {
        Self(Some((http.clone(), request)))
    }

    /// For a job that has ended by itself.
    pub(crate) fn forget(mut self) {
        self.0 = None;
    }
}

impl Drop for Job {
    fn drop(&mut self) {
        if let Some((http, request)) = self.0.take()
            && tokio::runtime::Handle::try_current().is_ok()
        {
            http.cancel_with(request);
        }
    }
}
