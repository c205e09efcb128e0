//! What the depth of each kind of queue includes, and how late it is.

use std::time::Duration;

use neap_units::SourceTraits;

use crate::key;
use crate::shared_keys::{MODE, QUEUE_LENGTH_STRATEGY};

const SQS_DELAY: Duration = Duration::from_secs(60);
/// Google samples a queue every 60 s, and publishes the sample up to 120 s later.
const CLOUD_MONITORING_DELAY: Duration = Duration::from_secs(180);

/// Returns the traits of the depth that a trigger reports for a goal. `text` returns a field, or `""` if it is not set.
#[must_use]
pub fn source_traits<'a>(trigger_type: &str, text: impl Fn(&key::Text) -> &'a str) -> SourceTraits {
    let counts_in_flight = match trigger_type {
        "activemq" | "artemis-queue" | "azure-servicebus" | "gcp-cloudtasks"
        | "solace-event-queue" => true,
        "azure-queue" => text(QUEUE_LENGTH_STRATEGY) != "visibleonly",
        "gcp-pubsub" => matches!(
            text(MODE),
            "" | "SubscriptionSize" | "NumUndeliveredMessages"
        ),
        _ => false,
    };
    let delay = match trigger_type {
        "aws-sqs-queue" => SQS_DELAY,
        "gcp-cloudtasks" | "gcp-pubsub" => CLOUD_MONITORING_DELAY,
        _ => Duration::ZERO,
    };
    SourceTraits {
        delay,
        counts_in_flight,
    }
}
