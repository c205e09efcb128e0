//! A real server, with triggers that read it.

use std::ops::RangeInclusive;

use neap_triggers::testing::poll;
use neap_triggers::{BuiltTrigger, TriggerConfig, TriggerContext, build};
use neap_units::QueueCounters;

use crate::support::Redis;

pub(crate) struct Server {
    pub(crate) redis: Redis,
    pub(crate) context: TriggerContext,
}

impl Server {
    pub(crate) async fn start() -> Self {
        Self::start_with(&[]).await
    }

    pub(crate) async fn start_with(arguments: &[&str]) -> Self {
        Self {
            redis: Redis::start(arguments).await,
            context: TriggerContext::new(neap_driver_redis::triggers()).with_local_addresses(true),
        }
    }

    /// `fields` are pairs such as `a=b c=d`.
    pub(crate) fn trigger(
        &self,
        trigger_type: &str,
        fields: &str,
        wants_counters: bool,
    ) -> BuiltTrigger {
        let mut config = TriggerConfig::new(trigger_type, self.context.clone());
        let fields = format!("address={} password=s3cret {fields}", self.redis.address());
        let pairs = fields.split(' ').filter_map(|pair| pair.split_once('='));
        config.metadata = pairs
            .map(|(key, value)| (key.into(), value.into()))
            .collect();
        config.wants_counters = wants_counters;
        build(&config).expect("valid")
    }

    pub(crate) async fn run(&self, commands: &str) {
        for command in commands.split("; ") {
            self.redis.run(&Vec::from_iter(command.split(' '))).await;
        }
    }

    /// Runs `command` for each number, which replaces the `#` in it.
    pub(crate) async fn repeat(&self, numbers: RangeInclusive<u64>, command: &str) {
        let words = format!("'{}'", command.replace(' ', "', '")).replace("'#'", "number");
        let (first, last) = numbers.into_inner();
        let script = format!("for number = {first}, {last} do redis.call({words}) end");
        self.redis.run(&["EVAL", &script, "0"]).await;
    }

    /// Adds `count` entries of `size` bytes to `stream`.
    pub(crate) async fn add(&self, stream: &str, count: u32, size: usize) {
        let value = "x".repeat(size);
        for _ in 0..count {
            self.redis.run(&["XADD", stream, "*", "a", &value]).await;
        }
    }
}

pub(crate) async fn counters(built: &BuiltTrigger) -> Option<QueueCounters> {
    let reading = poll(built).await.expect("a value");
    reading.counters.as_deref().cloned()
}
