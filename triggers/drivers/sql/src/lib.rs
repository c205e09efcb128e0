//! The `mysql` and `postgresql` triggers: the result of one SQL query.

mod cancellation;
mod encryption;
mod endpoint;
mod first_value;
mod mysql;
mod mysql_client;
mod mysql_dsn;
mod mysql_login;
mod postgres_client;
mod postgres_dsn;
mod postgres_listener;
mod postgres_login;
mod postgresql;
mod query;
#[cfg(feature = "testing")]
pub mod testing;

use neap_triggers::driver::TriggerType;

/// The trigger types of this driver. Triggers of a namespace that use the same database share its connections.
#[must_use]
pub fn triggers() -> [TriggerType; 2] {
    let mysql_pools = query::new_pool_table();
    let postgres_pools = query::new_pool_table();
    let listeners = postgres_listener::Listeners::default();
    [
        TriggerType::new("mysql", move |config| mysql::build(config, &mysql_pools)),
        TriggerType::new("postgresql", move |config| {
            postgresql::build(config, &postgres_pools, &listeners)
        }),
    ]
}
