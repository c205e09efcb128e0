//! Selects the coordinators' pods, and names their Lease.

use kube::api::ListParams;

/// Limit of the list. A StatefulSet of coordinators has fewer pods.
const MAX_PODS: u32 = 100;

/// The label that the Helm chart gives them, and its value.
pub const COORDINATOR_LABEL: (&str, &str) = ("app.kubernetes.io/name", "neap-coordinator");

/// Name of the Lease in which the coordinators publish who leads.
pub const COORDINATOR_LEASE: &str = "neap-coordinator";

/// Returns list parameters that select all coordinator pods of a namespace.
pub fn coordinator_pods() -> ListParams {
    let (key, value) = COORDINATOR_LABEL;
    ListParams::default()
        .labels(&format!("{key}={value}"))
        .limit(MAX_PODS)
}
