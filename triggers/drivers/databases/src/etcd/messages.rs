//! The parts of etcd's API that the trigger needs.

pub(super) const AUTHENTICATE: &str = "/etcdserverpb.Auth/Authenticate";
pub(super) const RANGE: &str = "/etcdserverpb.KV/Range";
pub(super) const WATCH: &str = "/etcdserverpb.Watch/Watch";

#[derive(Clone, prost::Message)]
pub(super) struct Login {
    #[prost(string, tag = "1")]
    pub name: String,
    #[prost(string, tag = "2")]
    pub password: String,
}

#[derive(Clone, prost::Message)]
pub(super) struct Session {
    #[prost(string, tag = "2")]
    pub token: String,
}

#[derive(Clone, prost::Message)]
pub(super) struct Range {
    #[prost(string, tag = "1")]
    pub key: String,
}

#[derive(Clone, prost::Message)]
pub(super) struct Entries {
    #[prost(message, repeated, tag = "2")]
    pub entries: Vec<Entry>,
}

#[derive(Clone, prost::Message)]
pub(super) struct Entry {
    #[prost(string, tag = "5")]
    pub value: String,
}

#[derive(Clone, prost::Message)]
pub(super) struct Watch {
    #[prost(message, optional, tag = "1")]
    pub create: Option<Range>,
}

#[derive(Clone, prost::Message)]
pub(super) struct Change {
    #[prost(bool, tag = "4")]
    pub canceled: bool,
}
