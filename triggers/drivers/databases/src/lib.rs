//! Triggers on databases and search engines, except MySQL, PostgreSQL and Redis.

mod arangodb;
mod cassandra;
mod cell;
mod clickhouse;
mod connection_url;
mod couchdb;
mod etcd;
mod failover;
#[cfg(any(test, feature = "fuzzing"))]
pub mod fuzzing;
mod mongodb;
mod mssql;
mod search;
mod solr;

use neap_triggers::driver::TriggerType;

/// The trigger types of this driver.
#[must_use]
pub fn triggers() -> Vec<TriggerType> {
    vec![
        TriggerType::new(arangodb::NAME, arangodb::build),
        TriggerType::pooled(cassandra::NAME, cassandra::build),
        TriggerType::pooled(clickhouse::NAME, clickhouse::build),
        TriggerType::new(couchdb::NAME, couchdb::build),
        TriggerType::pooled(etcd::NAME, etcd::build),
        TriggerType::pooled(mongodb::NAME, mongodb::build),
        TriggerType::pooled(mssql::NAME, mssql::build),
        search::elastic_forecast::trigger_type(),
        TriggerType::new(search::elasticsearch::NAME, search::elasticsearch::build),
        TriggerType::new(search::opensearch::NAME, search::opensearch::build),
        TriggerType::new(solr::NAME, solr::build),
    ]
}
