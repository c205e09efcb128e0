//! The `azure-servicebus` trigger: the active messages of queues, or of the subscriptions of a topic.

use neap_connect::encoding::escape_path;
use neap_connect::{FieldError, Http, PollError, Response, TlsOptions};
use neap_triggers::TriggerConfig;
use neap_triggers::driver::{BuildResult, Measured, Metric, Operation, Query, TriggerBuilder};
use neap_triggers::key::{self, Key};
use neap_triggers::metadata::Settings;
use neap_triggers::shared_keys::OPERATION;
use neap_units::QueueCounters;
use regex_lite::{Regex, RegexBuilder};

use super::{CONNECTION, Endpoint, check_login, servicebus_namespace};

pub(crate) const NAME: &str = "azure-servicebus";

const PAGE_SIZE: usize = 100;
/// The limit of Service Bus for one namespace.
const MAX_ENTITIES: usize = 16_000;
/// The limit of Service Bus for the name of an entity.
const MAX_NAME: usize = 260;
/// Maximum size of a compiled pattern in bytes. It limits the time of a match.
const MAX_PATTERN: usize = 16 << 10;

neap_triggers::fields! { FIELDS:
    QUEUE_NAME = Text("queueName"),
    TOPIC_NAME = Text("topicName"),
    SUBSCRIPTION_NAME = Text("subscriptionName"),
    MESSAGE_COUNT = Integer("messageCount").or_default("5"),
    ACTIVATION_MESSAGE_COUNT = Integer("activationMessageCount"),
    USE_REGEX = Bool("useRegex"),
    OPERATION.one_of(&["sum", "max", "avg"]).or_default("sum"),
    CONNECTION.from(&[Auth, Env]).secret(),
    NAMESPACE = Text("namespace"),
}

pub(crate) fn build(config: &TriggerConfig) -> BuildResult {
    let mut trigger = TriggerBuilder::new(NAME, config, &[FIELDS]);
    check_login(&mut trigger, config, NAMESPACE);
    if config.uses_azure_identity() == Ok(true) {
        trigger.check_result(&servicebus_namespace::domain(config));
    }
    let topic_fields: [&Key; 2] = [TOPIC_NAME, SUBSCRIPTION_NAME];
    let (kind, name_field, pattern_field) = if trigger.has(QUEUE_NAME) {
        trigger.forbid(&topic_fields, "it cannot be set together with queueName");
        ("queue", QUEUE_NAME, QUEUE_NAME)
    } else {
        trigger.require(
            &topic_fields,
            "give queueName, or topicName and subscriptionName",
        );
        ("topic", TOPIC_NAME, SUBSCRIPTION_NAME)
    };
    let (name, pattern) = if trigger.has(USE_REGEX) {
        (
            format!("{kind}-regex"),
            whole_names(&trigger.settings, pattern_field).map(Some),
        )
    } else {
        (trigger.text(name_field).to_owned(), Ok(None))
    };
    trigger.check_result(&pattern);
    let metric = Metric {
        name: config.metric_name(&format!("{NAME}-{name}")),
        target: MESSAGE_COUNT,
        activation: Some(ACTIVATION_MESSAGE_COUNT),
    };
    trigger.polled(metric, |settings| {
        let http = config.http(NAME, &TlsOptions::default())?;
        let (resource, name) = ("https://servicebus.azure.net", settings.text(NAMESPACE));
        let Endpoint { http, url } =
            servicebus_namespace::Namespace::new(resource, name, config, settings)?
                .into_endpoint(http)?;
        Ok(Entities {
            http,
            url: format!("{url}/{}?api-version=2021-05", path(settings)?),
            pattern: pattern?,
            operation: Operation::of(settings),
            wants_counters: config.wants_counters,
        })
    })
}

/// Compiles the pattern in `field` so that it matches only whole names.
fn whole_names(settings: &Settings, field: &key::Text) -> Result<Regex, FieldError> {
    let compile = |pattern: &str| RegexBuilder::new(pattern).size_limit(MAX_PATTERN).build();
    let pattern = escape_hyphens(settings.text(field));
    // The parentheses would make `a)(b` valid.
    compile(&pattern)
        .and_then(|_| compile(&format!("^(?:{pattern})$")))
        .map_err(|_| settings.invalid(field, "with useRegex it must be a short regular expression"))
}

/// In Go, the hyphen in `[\w-.]` stands for itself. `regex_lite` would refuse it as part of a range.
fn escape_hyphens(pattern: &str) -> String {
    let mut escaped = String::new();
    let mut signs = pattern.chars().peekable();
    while let Some(sign) = signs.next() {
        escaped.push(sign);
        if sign == '\\' {
            let name = signs.next();
            escaped.extend(name);
            if name.is_some_and(|name| "dDsSwW".contains(name)) && signs.peek() == Some(&'-') {
                escaped.push('\\');
            }
        }
    }
    escaped
}

fn path(settings: &Settings) -> Result<String, FieldError> {
    let name = |field: &key::Text| escape_path(field, settings.text(field));
    Ok(
        match (settings.has(QUEUE_NAME), settings.boolean(USE_REGEX)) {
            (true, false) => name(QUEUE_NAME)?,
            (true, true) => "$Resources/queues".to_owned(),
            (false, false) => format!(
                "{}/subscriptions/{}",
                name(TOPIC_NAME)?,
                name(SUBSCRIPTION_NAME)?
            ),
            (false, true) => format!("{}/subscriptions", name(TOPIC_NAME)?),
        },
    )
}

struct Entities {
    http: Http,
    /// URL of one entity, or of a list if there is a pattern.
    url: String,
    pattern: Option<Regex>,
    operation: Operation,
    wants_counters: bool,
}

impl Entities {
    async fn matching_counts(&self, pattern: &Regex) -> Result<Vec<u64>, PollError> {
        let mut counts = Vec::new();
        for skipped in (0..=MAX_ENTITIES).step_by(PAGE_SIZE) {
            let response = self
                .http
                .fetch(&format!("{}&$skip={skipped}&$top={PAGE_SIZE}", self.url))
                .await?;
            let page = active_messages(&response)?;
            let matching = page.iter().filter(|(name, _)| pattern.is_match(name));
            counts.extend(matching.map(|(_, count)| count));
            if page.len() < PAGE_SIZE {
                return Ok(counts);
            }
        }
        Err(PollError::invalid(
            NAME,
            format!("it lists more than {MAX_ENTITIES} entities"),
        ))
    }
}

impl Query for Entities {
    async fn read(&self, _: jiff::Timestamp) -> Result<Measured, PollError> {
        let Some(pattern) = &self.pattern else {
            let response = self.http.fetch(&self.url).await?;
            let (_, count) = active_messages(&response)?
                .pop()
                .ok_or_else(no_such_entity)?;
            return Ok(Measured::count(count));
        };
        let counts = self.matching_counts(pattern).await?;
        // The pods have to work off all entities, whatever the operation is.
        let depth = QueueCounters::Depth(counts.iter().copied().fold(0, u64::saturating_add));
        let measured = self.operation.measure(&counts);
        Ok(measured.with_counters(self.wants_counters.then_some(depth)))
    }
}

/// Returns name and count of each entity in an Atom feed or entry.
fn active_messages(response: &Response) -> Result<Vec<(&str, u64)>, PollError> {
    let (mut names, mut counts) = (Vec::new(), Vec::new());
    for element in response.xml()? {
        match (element.parent, element.name) {
            ("", "feed" | "entry") => {}
            ("", _) => return Err(response.invalid("it is not an Atom feed")),
            // This is how Service Bus answers for a path that it does not know.
            ("feed", "title") if element.text == "Publicly Listed Services" => {
                return Err(no_such_entity());
            }
            ("entry", "title") if element.text.len() <= MAX_NAME => names.push(element.text),
            ("CountDetails", "ActiveMessageCount") => counts.extend(element.text.parse::<u64>()),
            _ => {}
        }
    }
    if names.len() != counts.len() || names.len() > PAGE_SIZE {
        return Err(
            response.invalid("it lacks counts of messages, which need the permission Manage")
        );
    }
    Ok(names.into_iter().zip(counts).collect())
}

fn no_such_entity() -> PollError {
    PollError::refused(NAME, "there is no such queue, topic or subscription")
}

#[cfg(test)]
mod tests {
    use neap_triggers::metadata::{Settings, Value};

    #[test]
    fn a_hyphen_after_a_class_is_not_a_range() {
        for (pattern, name, other) in [
            (r"q[\w-.]+", "q-a.b", "q/a"),
            (r"\d-\d", "1-2", "12"),
            (r"[\\d-f]", "e", "-"),
        ] {
            let mut settings = Settings::default();
            settings.set(super::QUEUE_NAME, Value::Text(pattern.to_owned()), false);
            let regex = super::whole_names(&settings, super::QUEUE_NAME).unwrap();
            assert!(regex.is_match(name) && !regex.is_match(other), "{pattern}");
        }
    }
}
