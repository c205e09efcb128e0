//! Building blocks for driver crates.
//!
//! Most event sources have crates below `drivers/`, which compile in parallel. A driver
//! crate exports a list of [`TriggerType`]s, which the program passes to [`TriggerContext::new`](crate::TriggerContext::new).

pub use crate::builder::{Metric, TriggerBuilder};
pub use crate::counts::{LagThresholds, Operation};
pub use crate::external_metric::{external_kind, external_metric, reading};
pub use crate::high_water_mark::HighWaterMark;
pub use crate::http_auth::{AUTH_FIELDS, CERTIFICATE_FIELDS, HttpAuth};
pub use crate::http_url::http_url;
pub use crate::measured::Measured;
pub use crate::pooled::{Pooled, Pools};
pub use crate::query::Query;
pub use crate::registry::{BuildResult, TriggerType};
pub use crate::subscriber::{Subscriber, SubscriptionRequest};
pub use crate::time_range::TimeRange;
pub use crate::triggers::external_push::http_requests_trigger;
pub use crate::triggers::http_value::json_value_at;
pub use crate::triggers::prometheus_result::{instant_value, mark_if_partial};
