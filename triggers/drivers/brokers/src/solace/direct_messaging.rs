//! The `solace-direct-messaging` trigger: the rates at which a broker sends to certain clients.

use jiff::Timestamp;
use neap_connect::xml::{self, Element, text_of};
use neap_connect::{Http, PollError, Response, TlsOptions, first_available};
use neap_triggers::TriggerConfig;
use neap_triggers::driver::{BuildResult, Measured, Metric, Query, TriggerBuilder};
use neap_triggers::metadata::{Field, Kind, Origin};
use reqwest::Url;
use reqwest::header::CONTENT_TYPE;

use super::{Chosen, brokers};

pub(crate) const NAME: &str = "solace-direct-messaging";

const FIELDS: &[Field] = &[
    Field::text("solaceSempBaseURL").required(),
    Field::text("username")
        .from(&[Origin::Auth, Origin::Env])
        .required(),
    Field::text("password")
        .from(&[Origin::Auth, Origin::Env])
        .required(),
    Field::text("messageVpn").required(),
    Field::text("clientNamePattern").required(),
    Field::boolean("unsafeSSL"),
    Field::integer("aggregatedClientTxByteRateTarget"),
    Field::integer("aggregatedClientAverageTxByteRateTarget"),
    Field::integer("aggregatedClientTxMsgRateTarget"),
    Field::integer("aggregatedClientAverageTxMsgRateTarget"),
    Field::integer("activationAggregatedClientTxByteRateTarget"),
    Field::integer("activationAggregatedClientAverageTxByteRateTarget"),
    Field::integer("activationAggregatedClientTxMsgRateTarget"),
    Field::integer("activationAggregatedClientAverageTxMsgRateTarget"),
    Field::new("queuedMessagesFactor", Kind::Integer(1, 100)).or_default("3"),
];

const TARGETS: [&str; 4] = [
    "aggregatedClientTxByteRateTarget",
    "aggregatedClientAverageTxByteRateTarget",
    "aggregatedClientTxMsgRateTarget",
    "aggregatedClientAverageTxMsgRateTarget",
];

const BYTES_PER_WORK_UNIT: f64 = 2_048.0;

pub(crate) fn build(config: &TriggerConfig) -> BuildResult {
    let mut trigger = TriggerBuilder::new(NAME, config, &[FIELDS]);
    let is_url =
        |url: &String| url.starts_with("http") && Url::parse(url).is_ok_and(|url| url.has_host());
    trigger.check(
        "solaceSempBaseURL",
        brokers(&trigger.settings).iter().all(is_url),
        "it must be a list of URLs such as https://host:943",
    );
    let pattern = trigger.text("clientNamePattern").to_owned();
    trigger.check(
        "clientNamePattern",
        !pattern.contains('*'),
        "it must be a part of a name, without *",
    );
    let metrics = TARGETS.map(|target| Metric {
        name: config.metric_name(&format!("solace-dm-{pattern}-{target}")),
        target,
        activation: None,
    });
    super::polled(trigger, metrics, |settings, chosen| {
        let tls = TlsOptions::insecure_if(settings.boolean("unsafeSSL"));
        Ok(Clients {
            http: config
                .http(NAME, &tls)?
                .with_password(settings.text("username"), settings.text("password"))?,
            brokers: brokers(settings),
            pattern: xml::escape(&pattern),
            vpn: xml::escape(settings.text("messageVpn")),
            queue_factor: settings.float("queuedMessagesFactor"),
            chosen,
        })
    })
}

struct Clients {
    http: Http,
    brokers: Vec<String>,
    pattern: String,
    vpn: String,
    queue_factor: f64,
    chosen: Chosen<4>,
}

impl Clients {
    async fn show(&self, broker: &str, what: &str) -> Result<Response, PollError> {
        let body = format!(
            "<rpc><show><client><name>*{}*</name>{what}</client></show></rpc>",
            self.pattern
        );
        self.http
            .send(
                self.http
                    .post(format!("{broker}/SEMP"))
                    .header(CONTENT_TYPE, "application/xml")
                    .body(body),
            )
            .await
    }

    /// Returns the elements of each client in the message VPN.
    fn in_vpn<'a>(&self, reply: &'a [Element<'a>]) -> Result<Vec<&'a [Element<'a>]>, PollError> {
        text_of(reply, "show").ok_or_else(|| PollError::refused(NAME, "the command has failed"))?;
        Ok(reply
            .split(|element| element.name == "client")
            .filter(|client| text_of(client, "message-vpn") == Some(&self.vpn))
            .collect())
    }

    async fn read_at(&self, broker: &str) -> Result<Measured, PollError> {
        let (rates, queues) = (
            self.show(broker, "<stats/>").await?,
            self.show(broker, "<stats/><queues/>").await?,
        );
        let (rates, queues) = (rates.xml()?, queues.xml()?);
        let has_more = [&rates, &queues]
            .iter()
            .any(|reply| text_of(reply, "more-cookie").is_some());
        let clients = self.in_vpn(&rates)?;
        // Direct messages wait in the queue D-1.
        let queues: Vec<_> = self
            .in_vpn(&queues)?
            .into_iter()
            .flat_map(|client| client.split(|element| element.name == "client-queue"))
            .filter(|queue| text_of(queue, "queue-priority") == Some("D-1"))
            .collect();
        let messages = sum(&queues, "length-msgs")? * self.queue_factor;
        let bytes = sum(&queues, "length-work")? * BYTES_PER_WORK_UNIT * self.queue_factor;
        let values = [
            bytes + sum(&clients, "current-egress-byte-rate-per-second")?,
            bytes + sum(&clients, "average-egress-byte-rate-per-minute")?,
            messages + sum(&clients, "current-egress-rate-per-second")?,
            messages + sum(&clients, "average-egress-rate-per-minute")?,
        ];
        // Without a client, the broker discards direct messages, and no rate could wake the workload.
        Ok(Measured::values(self.chosen.of(values))
            .active_if(true)
            .incomplete_if(has_more, "more clients match than the broker lists at once"))
    }
}

fn sum(records: &[&[Element<'_>]], name: &str) -> Result<f64, PollError> {
    let counts = records
        .iter()
        .map(|record| Some(text_of(record, name)?.parse::<u64>().ok()? as f64));
    counts
        .sum::<Option<f64>>()
        .ok_or_else(|| PollError::invalid(NAME, format!("it has no {name}")))
}

impl Query for Clients {
    const USES_TARGET: bool = true;

    async fn read(&self, _: Timestamp) -> Result<Measured, PollError> {
        first_available(&self.brokers, |broker| self.read_at(broker)).await
    }
}
