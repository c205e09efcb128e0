//! What containers have used, and the recommendation that follows from it.
//!
//! Times are Unix time, so that they keep their meaning in a file and on another replica.

mod checked;
mod container;
#[cfg(test)]
mod container_test;
mod coverage;
mod estimate;
mod histogram;
mod peaks;
mod timeline;

pub use container::{ContainerHistory, Evidence, RETENTION};
pub use estimate::{DEFAULT_POD_FLOOR, container_floor};
pub use histogram::Bucket;
pub use timeline::{Timeline, TimelinePoint, Usage};

use neap_units::Timestamp;

const DAY: std::time::Duration = std::time::Duration::from_hours(24);
const DAY_MILLIS: i64 = DAY.as_millis() as i64;

fn millis_between(from: Timestamp, to: Timestamp) -> i64 {
    to.as_millis().saturating_sub(from.as_millis())
}

fn shift(time: &mut Timestamp, millis: i64) {
    *time = Timestamp::from_millis(time.as_millis().saturating_add(millis));
}
