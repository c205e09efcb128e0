//! The `beanstalkd` trigger: the number of jobs in a tube.

use neap_connect::{Connector, PollError, Server, ServerStream};
use neap_triggers::TriggerConfig;
use neap_triggers::driver::{BuildResult, Measured, Metric, Pools, TriggerBuilder};
use neap_triggers::metadata::{Field, query_escape};

pub(crate) const NAME: &str = "beanstalkd";

const FIELDS: &[Field] = &[
    Field::text("server").required(),
    Field::text("tube").required(),
    Field::float("value").required(),
    Field::float("activationValue"),
    Field::boolean("includeDelayed"),
    Field::duration("timeout").or_default("30"),
];

const DEFAULT_PORT: u16 = 11_300;

pub(crate) fn build(config: &TriggerConfig, pools: &Pools<ServerStream>) -> BuildResult {
    let trigger = TriggerBuilder::new(NAME, config, &[FIELDS]);
    let metric = Metric {
        name: config.metric_name(&format!("{NAME}-{}", query_escape(trigger.text("tube")))),
        target: "value",
        activation: Some("activationValue"),
    };
    trigger.polled(metric, |settings| {
        let name = settings.text("tube");
        // A line break would begin another command.
        if !name.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(settings.invalid("tube", "it must be ASCII without spaces"));
        }
        let mut states = vec!["ready", "reserved"];
        states.extend(settings.boolean("includeDelayed").then_some("delayed"));
        let tube = Tube {
            server: config.server(NAME, "server", settings.text("server"), DEFAULT_PORT, None)?,
            command: format!("stats-tube {name}\r\n"),
            states,
        };
        pools.query(
            config,
            &["tube", "value", "activationValue", "includeDelayed"],
            tube,
        )
    })
}

struct Tube {
    server: Server,
    command: String,
    states: Vec<&'static str>,
}

impl Tube {
    fn jobs(&self, statistics: &str) -> Option<u64> {
        self.states.iter().try_fold(0, |sum: u64, state| {
            let key = format!("current-jobs-{state}: ");
            sum.checked_add(
                statistics
                    .lines()
                    .find_map(|line| line.strip_prefix(&key))?
                    .parse()
                    .ok()?,
            )
        })
    }
}

impl Connector for Tube {
    type Connection = ServerStream;
    type Value = Measured;

    async fn connect(&self) -> Result<ServerStream, PollError> {
        self.server.connect().await
    }

    async fn query(&self, stream: &mut ServerStream) -> Result<Measured, PollError> {
        stream.begin_response();
        stream.send(self.command.as_bytes()).await?;
        let status = stream.read_line().await?;
        let jobs = match String::from_utf8_lossy(&status)
            .strip_prefix("OK ")
            .map(str::parse::<u16>)
        {
            // A line break follows the data.
            Some(Ok(length)) => self.jobs(&String::from_utf8_lossy(
                &stream.read(usize::from(length) + 2).await?,
            )),
            // A tube exists only while it has jobs or clients.
            _ => (status == b"NOT_FOUND").then_some(0),
        };
        let jobs = jobs.ok_or_else(|| stream.invalid("it has no statistics of a tube"))?;
        stream.end_response();
        Ok(Measured::count(jobs))
    }

    fn is_reusable(stream: &ServerStream) -> bool {
        stream.is_reusable()
    }
}
