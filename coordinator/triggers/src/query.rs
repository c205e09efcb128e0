//! The part of a polled trigger that differs between types, and the part that does not.

use std::fmt;
use std::sync::Arc;

use neap_connect::{FieldError, PollError, traffic, within};
use neap_units::MilliValue;

use crate::built::{
    PollCall, PollFuture, PolledTrigger, PushSource, QueryKey, Reading, TriggerLabels,
};

/// Reads one number from an event source. [`TriggerBuilder::polled`](crate::driver::TriggerBuilder::polled) turns it
/// into a trigger.
pub trait Query: Send + Sync + 'static {
    /// Whether the result depends on the target value. If not, triggers that differ only in it share their polls.
    const USES_TARGET: bool = false;

    /// Whether the result depends on the namespace of the trigger. Then other namespaces do not share its polls.
    const USES_NAMESPACE: bool = false;

    /// Queries the source once. It is cancelled when the poll times out.
    fn read(
        &self,
        now: jiff::Timestamp,
    ) -> impl Future<Output = Result<Measured, PollError>> + Send;

    /// Whether the query uses connections of its namespace. Then other namespaces do not share its polls.
    fn has_pool(&self) -> bool {
        false
    }

    /// See [`PolledTrigger::needs_rebuild`]. The poll must have failed, and the new trigger needs other metadata, or it
    /// would share the polls of this one.
    fn needs_rebuild(&self) -> bool {
        false
    }

    /// See [`PolledTrigger::push_source`].
    fn push_source(&self) -> Option<Arc<dyn PushSource>> {
        None
    }
}

/// Result of a [`Query`].
#[derive(Clone, Debug, PartialEq)]
pub struct Measured {
    values: Vec<f64>,
    active: Option<bool>,
    no_data: bool,
}

impl Measured {
    /// A value, which is active above the trigger's activation field.
    #[must_use]
    pub fn value(value: f64) -> Self {
        Self::values(vec![value])
    }

    /// One value for each metric of the trigger.
    #[must_use]
    pub fn values(values: Vec<f64>) -> Self {
        Self {
            values,
            active: None,
            no_data: false,
        }
    }

    /// Like [`Measured::value`], for a whole number.
    #[must_use]
    pub fn count(count: u64) -> Self {
        Self::value(count as f64)
    }

    /// The query had no result, and the trigger is configured to use `replacement` then.
    ///
    /// # Errors
    /// If there is no replacement. `because` names the field that would give one.
    pub fn empty(
        source_name: &'static str,
        replacement: Option<f64>,
        because: &str,
    ) -> Result<Self, PollError> {
        traffic::record_empty_result(replacement.is_some());
        let error =
            || PollError::invalid(source_name, format!("its result is empty, and {because}"));
        Ok(Self {
            no_data: true,
            ..Self::value(replacement.ok_or_else(error)?)
        })
    }

    /// The value, or else an [empty](Measured::empty) result that counts as 0. For types without a field for that.
    #[must_use]
    pub fn value_or_empty(value: Option<f64>) -> Self {
        if value.is_none() {
            traffic::record_empty_result(true);
        }
        Self {
            no_data: value.is_none(),
            ..Self::value(value.unwrap_or(0.0))
        }
    }

    /// Sets whether the trigger is active, for types that have their own rule.
    #[must_use]
    pub fn active_if(self, active: bool) -> Self {
        Self {
            active: Some(active),
            ..self
        }
    }
}

/// Polls a [`Query`].
pub(crate) struct PolledQuery<Q> {
    /// The query, or why the configuration cannot work.
    pub(crate) query: Result<Q, FieldError>,
    pub(crate) activation: f64,
    pub(crate) key: QueryKey,
    pub(crate) labels: Arc<TriggerLabels>,
}

impl<Q: Query> PolledTrigger for PolledQuery<Q> {
    fn poll(&self, call: PollCall) -> PollFuture<'_> {
        Box::pin(async move {
            let query = self.query.as_ref().map_err(FieldError::clone)?;
            let measured = within(
                self.labels.trigger_type,
                call.timeout,
                query.read(call.wall),
            )
            .await?;
            let active = measured.values.first() > Some(&self.activation);
            Ok(Reading {
                values: measured
                    .values
                    .into_iter()
                    .map(MilliValue::from_metric_f64)
                    .collect(),
                active: measured.active.unwrap_or(active),
                no_data: measured.no_data,
            })
        })
    }

    fn query_key(&self) -> QueryKey {
        self.key
    }

    fn push_source(&self) -> Option<Arc<dyn PushSource>> {
        self.query.as_ref().ok()?.push_source()
    }

    fn needs_rebuild(&self) -> bool {
        self.query.as_ref().is_ok_and(Q::needs_rebuild)
    }

    fn labels(&self) -> Option<Arc<TriggerLabels>> {
        Some(self.labels.clone())
    }
}

impl<Q> fmt::Debug for PolledQuery<Q> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("PolledQuery")
            .field(&self.labels.trigger_type)
            .finish()
    }
}
