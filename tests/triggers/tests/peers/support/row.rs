//! The checks that every polled trigger type has to pass.

use neap_triggers::Step;
use serde_json::Value;

use super::{Mode, Relay, Trigger};

/// One row of the table. JSON values are further fields for `trigger`.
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

impl Row<'_> {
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
        assert!(!trigger.with(self.inactive).poll().await.unwrap().active);

        let mut logins = Vec::new();
        for (name, fields) in self.logins.as_object().unwrap() {
            trigger.reads(fields.clone(), value).await;
            logins.push(name.as_str());
        }
        let wrong = failed_step(&trigger.with(self.wrong_login), &[Step::Login, Step::Tls]).await;

        relay.set(Mode::Garbage).await;
        let garbage = failed_step(trigger, &[Step::Parse, Step::Connect]).await;
        relay.set(Mode::Away).await;
        let away = failed_step(trigger, &[Step::Connect]).await;
        // The second time, the trigger has an idle connection that is closed.
        for _ in 0..2 {
            relay.set(Mode::Forward).await;
            assert_eq!(trigger.value().await, value);
        }

        let name = trigger.built.lock().trigger_type;
        let secure = trigger.with(self.tls);
        assert_eq!(secure.value().await, value);
        // These have no field for an authority. Their tests ask for verification separately.
        if !matches!(name, "mysql" | "postgresql") {
            failed_step(&secure.distrusting(), &[Step::Tls]).await;
        }
        let logins = logins.join(", ");
        println!(
            "row|{name}|{peer}|{value}|ok|{wrong} error|{garbage} error|{away} error, ok|ok|{logins}"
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
