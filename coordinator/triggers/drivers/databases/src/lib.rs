//! Triggers on databases and search engines, except MySQL, PostgreSQL and Redis.

mod arangodb;
mod couchdb;
mod etcd;
mod search;
mod solr;

use neap_triggers::driver::TriggerType;

/// The trigger types of this driver.
#[must_use]
pub fn triggers() -> Vec<TriggerType> {
    vec![
        TriggerType::new(arangodb::NAME, arangodb::build),
        TriggerType::new(couchdb::NAME, couchdb::build),
        TriggerType::pooled(etcd::NAME, etcd::build),
        TriggerType::new(search::elasticsearch::NAME, search::elasticsearch::build),
        TriggerType::new(search::opensearch::NAME, search::opensearch::build),
        TriggerType::new(solr::NAME, solr::build),
    ]
}
