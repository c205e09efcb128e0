//! Injected time: the boot clock that everything is measured with, and the wall clock for schedules and display.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use tokio::sync::watch;

/// A point on a machine's CLOCK_BOOTTIME: monotonic, and it continues through suspend. Values from different
/// machines or boots are not comparable. Negative values are times before the boot.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct BootTime {
    nanos: i64,
}

impl BootTime {
    /// Converts microseconds since boot.
    pub const fn from_micros(micros: i64) -> Self {
        Self {
            nanos: micros.saturating_mul(1_000),
        }
    }

    /// Converts nanoseconds since boot.
    pub const fn from_nanos(nanos: u64) -> Self {
        let nanos = if nanos > i64::MAX as u64 {
            i64::MAX
        } else {
            nanos.cast_signed()
        };
        Self { nanos }
    }

    /// Microseconds since boot, rounded down.
    pub const fn as_micros(self) -> i64 {
        self.nanos.div_euclid(1_000)
    }

    /// Nanoseconds since boot; zero for a time before the boot.
    pub fn as_nanos(self) -> u64 {
        u64::try_from(self.nanos).unwrap_or(0)
    }

    /// Time from `earlier` to `self`; zero if `earlier` is later.
    pub fn since(self, earlier: Self) -> Duration {
        Duration::from_nanos(u64::try_from(self.nanos.saturating_sub(earlier.nanos)).unwrap_or(0))
    }

    /// The next multiple of `interval` after `self`. Deadlines that are aligned in this way often fall due together, so
    /// that one wake-up serves several of them.
    pub fn next_multiple(self, interval: Duration) -> Self {
        let step = nanos(interval).max(1);
        Self {
            nanos: (self.nanos.div_euclid(step))
                .saturating_add(1)
                .saturating_mul(step),
        }
    }
}

impl std::ops::Add<Duration> for BootTime {
    type Output = Self;
    fn add(self, span: Duration) -> Self {
        Self {
            nanos: self.nanos.saturating_add(nanos(span)),
        }
    }
}

impl std::ops::Sub<Duration> for BootTime {
    type Output = Self;
    fn sub(self, span: Duration) -> Self {
        Self {
            nanos: self.nanos.saturating_sub(nanos(span)),
        }
    }
}

impl fmt::Display for BootTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} since boot", Duration::from_nanos(self.as_nanos()))
    }
}

fn nanos(span: Duration) -> i64 {
    i64::try_from(span.as_nanos()).unwrap_or(i64::MAX)
}

/// Reads the machine's boot clock.
pub trait BootClock: Send + Sync {
    /// The current time on CLOCK_BOOTTIME.
    fn boottime(&self) -> BootTime;
}

/// All clocks of a machine.
pub trait Clock: BootClock + fmt::Debug {
    /// The current wall-clock time. It may jump. Use it only for schedules, display and times of files, and to estimate
    /// for how long no coordinator was running.
    fn wall(&self) -> jiff::Timestamp;

    /// Completes once `boottime()` has reached `deadline`.
    fn sleep_until(&self, deadline: BootTime) -> BoxFuture<'static, ()>;
}

/// The clocks of the machine that this process runs on.
#[derive(Debug, Default, Clone, Copy)]
pub struct SystemClock;

impl BootClock for SystemClock {
    /// Other systems run only the `neap` command, which compares no times between processes. There the clock starts with
    /// its first use.
    #[cfg(not(target_os = "linux"))]
    #[expect(clippy::disallowed_methods, reason = "this is the injected clock")]
    fn boottime(&self) -> BootTime {
        static START: std::sync::LazyLock<std::time::Instant> =
            std::sync::LazyLock::new(std::time::Instant::now);
        BootTime::default() + START.elapsed()
    }

    #[cfg(target_os = "linux")]
    fn boottime(&self) -> BootTime {
        let now = rustix::time::clock_gettime(rustix::time::ClockId::Boottime);
        BootTime {
            nanos: now
                .tv_sec
                .saturating_mul(1_000_000_000)
                .saturating_add(now.tv_nsec),
        }
    }
}

impl Clock for SystemClock {
    fn wall(&self) -> jiff::Timestamp {
        jiff::Timestamp::now()
    }

    fn sleep_until(&self, deadline: BootTime) -> BoxFuture<'static, ()> {
        // Tokio measures time with CLOCK_MONOTONIC, which stops during suspend. So this may wake late, but never early.
        Box::pin(async move {
            loop {
                let left = deadline.since(SystemClock.boottime());
                if left.is_zero() {
                    return;
                }
                tokio::time::sleep(left.max(Duration::from_millis(1))).await;
            }
        })
    }
}

/// A clock that only moves when a test advances it.
#[derive(Debug, Clone)]
pub struct ManualClock {
    now: Arc<watch::Sender<(BootTime, jiff::Timestamp)>>,
}

impl ManualClock {
    /// Creates a clock that shows `boottime` and `wall`.
    pub fn new(boottime: BootTime, wall: jiff::Timestamp) -> Self {
        Self {
            now: Arc::new(watch::Sender::new((boottime, wall))),
        }
    }

    /// Moves both clocks forward by `span` and wakes every sleeper that falls due.
    pub fn advance(&self, span: Duration) {
        self.now.send_modify(|(boot, wall)| {
            *boot = *boot + span;
            *wall = wall.saturating_add(span).unwrap_or(*wall);
        });
    }

    /// Sets the wall clock only, as an administrator or a broken time server does.
    pub fn set_wall(&self, wall: jiff::Timestamp) {
        self.now.send_modify(|now| now.1 = wall);
    }
}

impl BootClock for ManualClock {
    fn boottime(&self) -> BootTime {
        self.now.borrow().0
    }
}

impl Clock for ManualClock {
    fn wall(&self) -> jiff::Timestamp {
        self.now.borrow().1
    }

    fn sleep_until(&self, deadline: BootTime) -> BoxFuture<'static, ()> {
        let mut now = self.now.subscribe();
        Box::pin(async move {
            // Without a sender the time can no longer advance, so the sleeper never wakes.
            if now.wait_for(|(boot, _)| *boot >= deadline).await.is_err() {
                std::future::pending::<()>().await;
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_sleeper_wakes_when_the_manual_clock_reaches_it() {
        let clock = ManualClock::new(BootTime::from_micros(0), jiff::Timestamp::UNIX_EPOCH);
        let deadline = clock.boottime() + Duration::from_secs(5);
        let sleeper = tokio::spawn(clock.sleep_until(deadline));
        clock.advance(Duration::from_secs(4));
        tokio::task::yield_now().await;
        assert!(!sleeper.is_finished());
        clock.advance(Duration::from_secs(1));
        sleeper.await.unwrap();
        assert_eq!(clock.wall(), jiff::Timestamp::from_second(5).unwrap());
    }

    #[test]
    fn deadlines_fall_on_a_shared_grid() {
        let now = BootTime::from_nanos(12_345_678_901);
        for (interval, nanos) in [(1_000, 13_000_000_000), (100, 12_400_000_000)] {
            let due = BootTime::from_nanos(nanos);
            let interval = Duration::from_millis(interval);
            assert_eq!(now.next_multiple(interval), due);
            assert_eq!(due.next_multiple(interval), due + interval);
        }
    }

    #[test]
    fn the_system_clock_moves_forward() {
        let a = SystemClock.boottime();
        assert!(SystemClock.boottime() >= a);
        assert!(a > BootTime::from_micros(0));
    }
}
