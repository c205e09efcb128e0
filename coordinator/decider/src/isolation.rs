//! Lets a panic in the event loop cost one target. All replicas have the same objects, so it would otherwise end each
//! of them in turn.

use neap_tasks::{Panic, isolate};
use neap_units::ObjectKey;

use super::compiled_spec::InvalidSpec;
use super::decider::Decider;
use super::scale_client::MAX_WRITE_TIME;
use super::target_throttle::TargetThrottle;

impl Decider {
    /// Runs `work`, which changes one target. After a panic, [resets](Self::reset_target) the target and returns `None`.
    pub(super) fn isolate_target<T>(
        &mut self,
        task: &'static str,
        key: &ObjectKey,
        work: impl FnOnce(&mut Self) -> T,
    ) -> Option<T> {
        let result = isolate(task, || work(self));
        result.map_err(|panic| self.reset_target(key, &panic)).ok()
    }

    /// Discards what `panic` may have left half updated, and makes the object invalid.
    ///
    /// Without a scale, nothing is written or committed. The next change of the object, its workload or its pods reads
    /// everything again, and continues from the committed state as a new leader does.
    pub(super) fn reset_target(&mut self, key: &ObjectKey, panic: &Panic) {
        tracing::error!(target = %key, %panic, "discarding the state of the ScaledObject");
        // A further panic is counted too. The target has lost its scale by then.
        let _ = isolate(panic.task, || {
            let Some(target) = self.targets.get_mut(key) else {
                return;
            };
            target.reset();
            let writes_end = self.parts.clock.boottime() + MAX_WRITE_TIME;
            target.throttle = TargetThrottle::after_earlier_writes(writes_end);
            target.owner = self.parts.cache.owner(key);
            let error =
                format!("{panic}; not scaled until the object, its workload or its pods change");
            self.set_invalid(key, InvalidSpec::from_error(error));
        });
    }
}
