//! Metrics of a queue.

/// Metric of a queue (`mode`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mode {
    /// Messages in the queue.
    QueueLength,
    /// Messages published per second.
    MessageRate,
    /// Messages delivered or fetched per second.
    DeliverGetRate,
    /// Publish rate divided by delivery rate.
    PublishedToDeliveredRatio,
    /// Seconds until the queue is empty at its current rates.
    ExpectedQueueConsumptionTime,
}

/// Statistics of one queue, or of several aggregated queues.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct QueueStats {
    /// Number of messages.
    pub(super) messages: i64,
    /// Messages published per second.
    pub(super) published: f64,
    /// Messages delivered or fetched per second.
    pub(super) delivered: f64,
}

impl Mode {
    /// The valid values of `mode`, for errors.
    pub(super) const NAMES: [&'static str; 5] = [
        "QueueLength",
        "MessageRate",
        "DeliverGetRate",
        "PublishedToDeliveredRatio",
        "ExpectedQueueConsumptionTime",
    ];

    pub(super) fn from_name(name: &str) -> Option<Self> {
        Some(match name {
            "QueueLength" => Self::QueueLength,
            "MessageRate" => Self::MessageRate,
            "DeliverGetRate" => Self::DeliverGetRate,
            "PublishedToDeliveredRatio" => Self::PublishedToDeliveredRatio,
            "ExpectedQueueConsumptionTime" => Self::ExpectedQueueConsumptionTime,
            _ => return None,
        })
    }

    /// Returns the value of the metric and whether the trigger is active.
    ///
    /// As in KEDA, a ratio or time that cannot be computed, because nothing is delivered, has the activation value.
    pub(super) fn measure(self, queue: &QueueStats, activation: f64) -> (f64, bool) {
        let QueueStats {
            messages,
            published,
            delivered,
        } = *queue;
        let length = messages as f64;
        match self {
            Self::QueueLength => (length, length > activation),
            Self::MessageRate => (published, published > activation || length > activation),
            Self::DeliverGetRate => (delivered, delivered > activation),
            Self::PublishedToDeliveredRatio => {
                let stalled = published > 0.0 && delivered == 0.0;
                let ratio = if stalled {
                    activation
                } else if published > 0.0 && delivered > 0.0 {
                    published / delivered
                } else {
                    0.0
                };
                (ratio, ratio > activation || stalled)
            }
            Self::ExpectedQueueConsumptionTime => {
                let seconds = if messages == 0 {
                    0.0
                } else if delivered == 0.0 {
                    activation
                } else {
                    (published - delivered) / delivered + length / delivered
                };
                (
                    seconds,
                    seconds > activation || (delivered == 0.0 && messages > 0),
                )
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_mode_is_computed_as_in_keda() {
        let queue = |messages, published, delivered| QueueStats {
            messages,
            published,
            delivered,
        };
        for (mode, queue, activation, expected) in [
            (Mode::QueueLength, queue(5, 9.0, 9.0), 5.0, (5.0, false)),
            (Mode::QueueLength, queue(6, 0.0, 0.0), 5.0, (6.0, true)),
            (Mode::MessageRate, queue(0, 1.4, 0.0), 1.0, (1.4, true)),
            (Mode::MessageRate, queue(4, 0.0, 0.0), 1.0, (0.0, true)),
            (Mode::DeliverGetRate, queue(9, 9.0, 1.5), 2.0, (1.5, false)),
            (
                Mode::PublishedToDeliveredRatio,
                queue(1, 3.0, 2.0),
                1.0,
                (1.5, true),
            ),
            (
                Mode::PublishedToDeliveredRatio,
                queue(1, 3.0, 0.0),
                2.0,
                (2.0, true),
            ),
            (
                Mode::PublishedToDeliveredRatio,
                queue(1, 0.0, 2.0),
                0.0,
                (0.0, false),
            ),
            (
                Mode::ExpectedQueueConsumptionTime,
                queue(0, 3.0, 2.0),
                0.0,
                (0.0, false),
            ),
            (
                Mode::ExpectedQueueConsumptionTime,
                queue(10, 3.0, 2.0),
                5.0,
                (5.5, true),
            ),
            (
                Mode::ExpectedQueueConsumptionTime,
                queue(10, 3.0, 0.0),
                7.0,
                (7.0, true),
            ),
        ] {
            assert_eq!(
                mode.measure(&queue, activation),
                expected,
                "{mode:?} {queue:?} {activation}"
            );
        }
    }
}
