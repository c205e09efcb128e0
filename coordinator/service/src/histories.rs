//! Starts the recommender, and the copying of all histories between replicas.

use std::sync::Arc;

use neap_recommender::{Recommender, SizeSettings};
use neap_reporting::HistoryCopier;

use crate::Service;

impl Service {
    /// Starts recommending sizes. Call it before [`serve_http`](Self::serve_http) and
    /// [`copy_history`](Self::copy_history).
    pub fn recommend(&mut self, settings: SizeSettings) -> Arc<Recommender> {
        let recommender = Recommender::new(settings, self.http.clone());
        let saving = recommender
            .clone()
            .keep_on_disk(self.history_folder.clone(), self.stop.clone());
        self.spawn("history of sizes", saving);
        self.spawn_until_stopped("recommender", recommender.clone().run());
        self.recommender.insert(recommender).clone()
    }

    /// Gets the histories from the other replicas. This one is not ready before that, so they outlive a rolling update
    /// without volumes.
    pub fn copy_history(&mut self, copier: HistoryCopier) {
        let (copier, recommender) = (Arc::new(copier), self.recommender.clone());
        if let Some(recommender) = recommender.clone() {
            self.spawn_until_stopped("copier of sizes", recommender.copy(copier.clone()));
        }
        let copying = Box::pin(copier.clone().start());
        self.spawn_until_stopped("history copier", async move {
            // Sizes come first, because `copying` makes the replica ready. Their time runs once they can be copied.
            if let Some(recommender) = recommender {
                copier.state.cache.wait_until_synced().await;
                copier.other_members().await;
                recommender.wait_for_histories().await;
            }
            copying.await;
        });
    }
}
