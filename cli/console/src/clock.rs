//! The time at which a command started, and the time since then.

use std::time::{Duration, Instant, SystemTime};

/// Start time of the command, and the time since then.
pub struct CommandClock {
    /// Wall-clock time at which the command started.
    pub started_at: jiff::Timestamp,
    /// Returns the time since the command started.
    pub elapsed: Box<dyn Fn() -> Duration>,
}

impl CommandClock {
    /// Starts the clock. Commands read the time only through this type.
    #[expect(
        clippy::disallowed_methods,
        reason = "the only place where the command reads the system clocks"
    )]
    pub fn start() -> Self {
        let started = Instant::now();
        let started_at = jiff::Timestamp::try_from(SystemTime::now()).unwrap_or_default();
        Self {
            started_at,
            elapsed: Box::new(move || started.elapsed()),
        }
    }
}
