//! The HPAs that Neap keeps for ScaledObjects.

use neap_units::ObjectKey;

use super::ClusterCache;

impl ClusterCache {
    /// Returns whether the companion of the ScaledObject `key` exists.
    pub fn has_companion(&self, key: &ObjectKey) -> bool {
        let state = self.state.lock();
        state.scaled_object(key).is_some_and(|object| {
            let name = ObjectKey::new(key.namespace.clone(), object.hpa_name());
            state.hpas.get(&name).is_some_and(|hpa| hpa.is_companion)
        })
    }
}
