//! Names the coordinators as the field manager of their patches.

use kube::api::PatchParams;
use neap_cluster::FIELD_MANAGER;

/// Returns the parameters of a patch by a coordinator.
pub fn patch_params() -> PatchParams {
    PatchParams {
        field_manager: Some(FIELD_MANAGER.to_owned()),
        ..PatchParams::default()
    }
}
