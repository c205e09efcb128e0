//! Reports for the user: faults, changes of replicas, Services and events.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use parking_lot::Mutex;
use serde::Serialize;
use tokio::sync::broadcast;

/// Number of reports that are kept for a slow subscriber. It loses the oldest ones beyond that.
const QUEUE_LENGTH: usize = 1_024;

/// File and line of an object or a field.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize)]
pub struct Location {
    /// Path of the file.
    pub file: String,
    /// The line, from 1.
    pub line: Option<usize>,
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.line {
            Some(line) => write!(f, "{}:{line}", self.file),
            None => f.write_str(&self.file),
        }
    }
}

/// A problem that the user has to solve.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Fault {
    /// The object, container or file that has the problem. Each subject has at most one open fault.
    pub subject: String,
    /// File and line that the user has to change.
    #[serde(flatten)]
    pub location: Location,
    /// Path of the field, if one field causes the problem.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub field: Option<String>,
    /// Description of the problem.
    pub message: String,
    /// How to solve it, and what happens until then.
    pub advice: String,
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.location, self.subject)?;
        if let Some(field) = &self.field {
            write!(f, ": {field}")?;
        }
        write!(f, ": {}", self.message)?;
        if !self.advice.is_empty() {
            write!(f, "; {}", self.advice)?;
        }
        Ok(())
    }
}

/// A field of a manifest that cannot be used.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct InvalidField {
    /// Path of the field.
    pub(crate) field: String,
    /// Description of the problem.
    pub(crate) message: String,
    /// How to solve it.
    pub(crate) advice: String,
}

impl InvalidField {
    pub(crate) fn new(
        field: impl Into<String>,
        message: impl Into<String>,
        advice: impl Into<String>,
    ) -> Self {
        Self {
            field: field.into(),
            message: message.into(),
            advice: advice.into(),
        }
    }

    /// Returns the fault of `subject` that this field causes.
    pub(crate) fn into_fault(self, subject: String, location: Location) -> Fault {
        Fault {
            subject,
            location,
            field: Some(self.field),
            message: self.message,
            advice: self.advice,
        }
    }
}

/// A change of a replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum ReplicaChange {
    /// The process of a container was started.
    Started,
    /// The replica became ready.
    Ready,
    /// The replica is no longer ready.
    NotReady,
    /// The process of a container exited by itself.
    Exited,
    /// The replica is being stopped.
    Stopping,
    /// All processes of the replica have ended.
    Stopped,
}

/// One report.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(tag = "type", rename_all = "camelCase")]
pub enum Report {
    /// A new fault, or a new description of an open one.
    Fault(Fault),
    /// A fault was solved.
    #[serde(rename = "mended")]
    Resolved {
        /// Subject of the fault.
        subject: String,
    },
    /// A replica changed.
    Replica {
        /// `KIND NAMESPACE/NAME` of the workload.
        workload: String,
        /// `NAMESPACE/NAME` of the pod.
        pod: String,
        /// The change.
        change: ReplicaChange,
        /// Process id or exit status.
        #[serde(skip_serializing_if = "String::is_empty")]
        detail: String,
    },
    /// The port of a Service accepts connections.
    Listening {
        /// `NAMESPACE/NAME` of the Service.
        service: String,
        /// Address and port.
        address: String,
    },
    /// A Kubernetes event about a ScaledObject.
    #[serde(rename_all = "camelCase")]
    Event {
        /// `NAMESPACE/NAME` of the ScaledObject.
        scaled_object: String,
        /// Whether the event has type `Warning`.
        warning: bool,
        /// Reason in CamelCase.
        reason: String,
        /// Text of the event.
        message: String,
    },
    /// Information, such as a measurement that this machine does not support.
    Note {
        /// The text.
        message: String,
    },
}

/// Publishes reports to subscribers and keeps the open faults. Clones share both.
#[derive(Debug, Clone)]
pub struct Reports {
    /// Open faults by subject.
    faults: Arc<Mutex<BTreeMap<String, Fault>>>,
    sender: broadcast::Sender<Report>,
}

impl Default for Reports {
    fn default() -> Self {
        Self {
            faults: Arc::default(),
            sender: broadcast::Sender::new(QUEUE_LENGTH),
        }
    }
}

impl Reports {
    /// Returns a receiver of all reports from now on.
    pub fn subscribe(&self) -> broadcast::Receiver<Report> {
        self.sender.subscribe()
    }

    /// Opens `fault`. It is published only if its subject has no open fault with the same content.
    pub fn report_fault(&self, fault: Fault) {
        let previous = self
            .faults
            .lock()
            .insert(fault.subject.clone(), fault.clone());
        if previous.as_ref() != Some(&fault) {
            tracing::warn!("{fault}");
            self.publish(Report::Fault(fault));
        }
    }

    /// Closes the fault of `subject`, if it has one.
    pub fn resolve_fault(&self, subject: &str) {
        let resolved = self.faults.lock().remove(subject);
        if resolved.is_some() {
            self.publish(Report::Resolved {
                subject: subject.to_owned(),
            });
        }
    }

    /// Closes the faults of a removed object, and those of its containers and ports, whose subjects start with `object`
    /// and a space.
    pub(crate) fn resolve_faults_of(&self, object: &str) {
        let part_prefix = format!("{object} ");
        let faults = self.faults.lock();
        let subjects = faults.keys().cloned();
        let subjects: Vec<String> = subjects
            .filter(|subject| subject == object || subject.starts_with(&part_prefix))
            .collect();
        drop(faults);
        for subject in subjects {
            self.resolve_fault(&subject);
        }
    }

    /// Publishes `report`.
    pub fn publish(&self, report: Report) {
        // Fails if there are no subscribers.
        let _ = self.sender.send(report);
    }

    /// Publishes and logs a [`Report::Note`].
    pub fn note(&self, message: impl Into<String>) {
        let message = message.into();
        tracing::info!("{message}");
        self.publish(Report::Note { message });
    }

    /// Number of open faults.
    #[cfg(test)]
    pub(crate) fn open_faults(&self) -> usize {
        self.faults.lock().len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_is_published_once_and_resolved_once() {
        let reports = Reports::default();
        let mut received = reports.subscribe();
        let fault = Fault {
            subject: "Deployment default/web".into(),
            location: Location {
                file: "web.yaml".into(),
                line: Some(7),
            },
            field: Some("spec.replicas".into()),
            message: "it is below 0".into(),
            advice: "write 0 or more".into(),
        };
        reports.report_fault(fault.clone());
        reports.report_fault(fault.clone());
        assert_eq!(
            fault.to_string(),
            "web.yaml:7: Deployment default/web: spec.replicas: it is below 0; write 0 or more"
        );
        assert_eq!(received.try_recv().unwrap(), Report::Fault(fault));
        assert!(received.try_recv().is_err(), "published twice");
        assert_eq!(reports.open_faults(), 1);
        reports.resolve_fault("Deployment default/web");
        reports.resolve_fault("Deployment default/web");
        assert!(matches!(received.try_recv(), Ok(Report::Resolved { .. })));
        assert!(received.try_recv().is_err() && reports.open_faults() == 0);
    }

    #[test]
    fn the_faults_of_an_object_are_resolved_with_those_of_its_containers() {
        let reports = Reports::default();
        for subject in [
            "Deployment default/web",
            "Deployment default/web container \"app\"",
            "Deployment default/web-2",
        ] {
            reports.report_fault(Fault {
                subject: subject.to_owned(),
                location: Location::default(),
                field: None,
                message: "it failed".to_owned(),
                advice: String::new(),
            });
        }
        reports.resolve_faults_of("Deployment default/web");
        assert_eq!(reports.open_faults(), 1);
    }
}
