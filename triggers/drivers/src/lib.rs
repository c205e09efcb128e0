//! The list of driver crates.

use neap_triggers::driver::TriggerType;

/// The trigger types of all drivers.
pub fn all() -> impl Iterator<Item = TriggerType> {
    neap_driver_brokers::triggers()
        .into_iter()
        .chain(neap_driver_ci::triggers())
        .chain(neap_driver_cloud::triggers())
        .chain(neap_driver_databases::triggers())
        .chain(neap_driver_external::triggers())
        .chain(neap_driver_kafka::triggers())
        .chain(neap_driver_monitoring::triggers())
        .chain(neap_driver_redis::triggers())
        .chain(neap_driver_sql::triggers())
}
