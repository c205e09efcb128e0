//! A fake of InfluxDB.

use axum::http::StatusCode;
use axum::response::IntoResponse;
use serde_json::json;

use crate::fakes::metrics::results;
use crate::fakes::{Reply, Request, admit, found, reply};

pub(crate) fn influxdb(request: &Request) -> Reply {
    admit(request.has_secret("Token") || request.has_secret("Bearer"))?;
    found(request.query("org") + &request.query("db") == "shop")?;
    match request.path()[..] {
        ["api", "v2", "query"] => {
            Ok(",result,tag,_value\r\n,_result,\"a,b\",7\r\n,_result,c,99\r\n".into_response())
        }
        ["api", "v3", "query_sql"] => reply(results(request.query("q"), json!({"open": 3})).into()),
        ["query"] => {
            let series = json!({"columns": ["time", "open"], "values": [[1, 99], [2, 3]]});
            reply(json!({"results": [{"series": results(request.query("q"), series)}]}))
        }
        _ => Err(StatusCode::NOT_FOUND),
    }
}
