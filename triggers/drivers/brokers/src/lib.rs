//! Triggers on message brokers and task queues.

mod activemq;
mod artemis;
mod beanstalkd;
mod ibmmq;
mod jolokia;
mod liiklus;
mod nats_jetstream;
mod nsq;
mod pulsar;
mod solace;
mod temporal;

use neap_triggers::driver::TriggerType;

/// The trigger types of this driver.
#[must_use]
pub fn triggers() -> Vec<TriggerType> {
    vec![
        TriggerType::new(activemq::NAME, activemq::build),
        TriggerType::new(artemis::NAME, artemis::build),
        TriggerType::pooled(beanstalkd::NAME, beanstalkd::build),
        TriggerType::new(ibmmq::NAME, ibmmq::build),
        TriggerType::pooled(liiklus::NAME, liiklus::build),
        TriggerType::new(nats_jetstream::NAME, nats_jetstream::build),
        TriggerType::new(nsq::NAME, nsq::build),
        TriggerType::new(pulsar::NAME, pulsar::build),
        TriggerType::new(
            solace::direct_messaging::NAME,
            solace::direct_messaging::build,
        ),
        TriggerType::new(solace::event_queue::NAME, solace::event_queue::build),
        TriggerType::pooled(temporal::NAME, temporal::build),
    ]
}
