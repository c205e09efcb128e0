//! Real servers and emulators for which CI has no time. Their types have rows with fakes too.

mod http_servers;
mod mssql;
mod scripted;
