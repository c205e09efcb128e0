//! The checks that every polled trigger type has to pass.

use neap_triggers::Step;
use serde_json::{Value, json};

use super::{FOREIGN, Mode, Relay, Trigger};

/// One row of the table. JSON values are further fields for `trigger`; null if the type or the peer lacks a feature.
pub(crate) struct Row<'a> {
    /// Whether the peer is real, an emulator or a fake, and its name.
    pub(crate) peer: &'a str,
    /// An active trigger that reaches the peer through `relay`.
    pub(crate) trigger: &'a Trigger,
    pub(crate) relay: &'a Relay,
    pub(crate) value: f64,
    pub(crate) inactive: Value,
    /// Each way to log in, by name.
    pub(crate) logins: Value,
    pub(crate) wrong_login: Value,
    pub(crate) tls: Value,
}

impl<'a> Row<'a> {
    /// Returns the row of a trigger that reads 7 from a fake over TLS. `activation` and `secret` name its fields for
    /// these, or are empty.
    pub(crate) fn new(
        trigger: &'a Trigger,
        relay: &'a Relay,
        activation: &str,
        secret: &str,
    ) -> Self {
        let set = |field: &str, value: &str| match field {
            "" => Value::Null,
            _ => json!({field: value}),
        };
        let login = if secret.is_empty() {
            "-"
        } else {
            secret.trim_start_matches('@')
        };
        Self {
            peer: "fake",
            trigger,
            relay,
            value: 7.0,
            inactive: set(activation, "7"),
            logins: json!({login: {}}),
            wrong_login: set(secret, "mistaken"),
            tls: json!({}),
        }
    }

    /// Adds a way to log in.
    pub(crate) fn login(mut self, name: &str, fields: Value) -> Self {
        self.logins[name] = fields;
        self
    }

    /// Runs the checks and prints the row, with the step that each expected error names.
    pub(crate) async fn check(self) {
        let Self {
            peer,
            trigger,
            relay,
            value,
            ..
        } = self;
        assert_eq!(trigger.value().await, value);
        assert!(trigger.poll().await.unwrap().active);
        let [activation, tls] =
            [&self.inactive, &self.tls].map(|fields| if fields.is_null() { "-" } else { "ok" });
        if !self.inactive.is_null() {
            assert!(!trigger.with(self.inactive).poll().await.unwrap().active);
        }

        let mut logins = Vec::new();
        for (name, fields) in self.logins.as_object().unwrap() {
            trigger.reads(fields.clone(), value).await;
            logins.push(name.as_str());
        }
        let wrong = match self.wrong_login {
            Value::Null => "-".to_owned(),
            fields => {
                failed_step(&trigger.with(fields), &[Step::Login, Step::Tls])
                    .await
                    .to_string()
                    + " error"
            }
        };

        let name = trigger.built.lock().trigger_type;
        let lenient = trigger.lenient();
        // Now it has its tokens, so the answers below are those to its query.
        assert_eq!(lenient.value().await, value);
        for answer in FOREIGN {
            relay.set(Mode::Foreign(answer)).await;
            let error = lenient
                .poll()
                .await
                .expect_err(&format!("{name}: {answer:?}"));
            assert!(!error.to_string().contains("garbage"), "{name}: {error}");
        }

        relay.set(Mode::Garbage).await;
        let garbage = failed_step(trigger, &[Step::Parse, Step::Connect]).await;
        relay.set(Mode::Away).await;
        let away = failed_step(trigger, &[Step::Connect]).await;
        // The second time, the trigger has an idle connection that is closed.
        for _ in 0..2 {
            relay.set(Mode::Forward).await;
            assert_eq!(trigger.value().await, value);
        }

        if !self.tls.is_null() {
            let secure = trigger.with(self.tls);
            assert_eq!(secure.value().await, value);
            // These have no field for an authority. Their tests ask for verification separately.
            if !matches!(name, "mssql" | "mysql" | "postgresql") {
                failed_step(&secure.distrusting(), &[Step::Tls]).await;
            }
        }
        let logins = logins.join(", ");
        let foreign = FOREIGN.len();
        println!(
            "row|{name}|{peer}|{value}|{activation}|{wrong}|{foreign} errors|{garbage} error|{away} error, ok|{tls}|{logins}"
        );
    }
}

async fn failed_step(trigger: &Trigger, expected: &[Step]) -> Step {
    let error = trigger.poll().await.unwrap_err();
    let step = error.step().filter(|step| expected.contains(step));
    let step = step.unwrap_or_else(|| panic!("expected {expected:?}: {error}"));
    let text = error.to_string();
    assert!(
        text.starts_with(&format!("{step}: ")) && !text.contains("garbage"),
        "{text}"
    );
    step
}
