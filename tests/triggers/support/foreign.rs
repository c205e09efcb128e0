//! Answers that no trigger type may take for a value, or for an empty result.

/// A response that is valid HTTP. For other clients it is garbage from the start.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Answer {
    pub(crate) status: u16,
    pub(crate) body: &'static str,
}

impl Answer {
    pub(crate) const fn ok(body: &'static str) -> Self {
        Self { status: 200, body }
    }

    pub(super) fn to_http(self) -> String {
        let Self { status, body } = self;
        let length = body.len();
        format!(
            "HTTP/1.1 {status} X\r\ncontent-length: {length}\r\nconnection: close\r\n\r\n{body}"
        )
    }
}

/// What gateways, health checks and other services answer. No error may quote the word `garbage`.
pub(crate) const FOREIGN: [Answer; 7] = [
    Answer::ok(r#"{"status":"ok","version":"garbage"}"#),
    Answer::ok(r#"{"status":"error","error":"garbage","errors":[{"message":"garbage"}]}"#),
    Answer::ok(""),
    Answer {
        status: 404,
        body: r#"{"message":"garbage"}"#,
    },
    Answer::ok(r#"[{"colour":"garbage"}]"#),
    Answer::ok(r#"{"data":{"resultType":"matrix","result":[{"colour":"garbage"}]},"value":{}}"#),
    Answer::ok("<html><body>garbage</body></html>"),
];
