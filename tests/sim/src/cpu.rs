//! When a coordinator's process gets the CPU.

use std::time::Duration;

use crate::time::{Time, micros, ms};

/// How long a throttled process runs between two pauses. It is the quota of a CPU limit of 200m.
const QUOTA: Duration = ms(20);

/// The CPU of a container. Its clocks advance during a pause.
#[derive(Default)]
pub(crate) struct Cpu {
    /// While the container is throttled: the longest pause after each quota. The shortest is half of it.
    pub(crate) throttle: Option<Duration>,
    paused_until: Time,
}

impl Cpu {
    pub(crate) fn pause_until(&mut self, until: Time) {
        self.paused_until = self.paused_until.max(until);
    }

    /// Begins a pause if the quota is used up.
    pub(crate) fn step(&mut self, now: Time, random: &mut fastrand::Rng) {
        if let Some(longest) = self.throttle.map(micros)
            && now >= self.paused_until + micros(QUOTA)
        {
            self.pause_until(now + random.u64(longest / 2..=longest));
        }
    }

    pub(crate) fn is_paused(&self, now: Time) -> bool {
        now < self.paused_until
    }
}
