//! One folder for each source:
//!
//! * `mod.rs` has its scenario, and `fake.rs` the fake of its HTTP API.
//! * `install.sh` names its servers and their versions. The suite sources it, and skips the source if it fails.
//! * `outside_ci.rs` and `outside_ci.sh` are the same for servers for which CI has no time.

pub(crate) mod activemq;
pub(crate) mod arangodb;
pub(crate) mod artemis;
pub(crate) mod aws;
pub(crate) mod azure;
pub(crate) mod azure_pipelines;
pub(crate) mod beanstalkd;
pub(crate) mod cassandra;
pub(crate) mod clickhouse;
pub(crate) mod couchdb;
pub(crate) mod datadog;
pub(crate) mod dynatrace;
pub(crate) mod elasticsearch;
pub(crate) mod etcd;
pub(crate) mod event_hubs;
pub(crate) mod external;
pub(crate) mod forgejo;
pub(crate) mod github;
pub(crate) mod google;
pub(crate) mod graphite;
pub(crate) mod huawei;
pub(crate) mod ibm_mq;
pub(crate) mod influxdb;
pub(crate) mod kafka;
pub(crate) mod liiklus;
pub(crate) mod loki;
pub(crate) mod metrics_api;
pub(crate) mod mongodb;
pub(crate) mod mssql;
pub(crate) mod mysql;
pub(crate) mod nats;
pub(crate) mod new_relic;
pub(crate) mod nsq;
pub(crate) mod opensearch;
pub(crate) mod openstack;
pub(crate) mod postgresql;
pub(crate) mod predictkube;
pub(crate) mod prometheus;
pub(crate) mod pulsar;
pub(crate) mod rabbitmq;
pub(crate) mod redis;
pub(crate) mod selenium;
pub(crate) mod solace;
pub(crate) mod solarwinds;
pub(crate) mod solr;
pub(crate) mod splunk;
pub(crate) mod sumologic;
pub(crate) mod temporal;
