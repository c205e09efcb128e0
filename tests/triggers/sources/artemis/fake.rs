//! A fake of Artemis.

use serde_json::json;

use crate::fakes::{Reply, Request, admit, found, reply};

pub(crate) fn artemis(request: &Request) -> Reply {
    admit(
        request.has_password("neap") && request.header("origin") == "http://artemis.example.com",
    )?;
    found(
        request
            .decoded_path()
            .ends_with(r#"queue="orders"/MessageCount"#),
    )?;
    reply(json!({"status": 200, "value": 7}))
}
