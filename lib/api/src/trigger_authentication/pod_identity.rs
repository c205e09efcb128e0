//! Pod identities of cloud providers.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::open_enum::open_enum;

open_enum! {
    /// Kind of pod identity.
    PodIdentityProvider {
        /// Microsoft Entra Workload ID.
        AzureWorkload = "azure-workload",
        /// Google Cloud workload identity.
        Gcp = "gcp",
        /// AWS: the role of the workload or of the coordinator.
        Aws = "aws",
        /// AWS: the role annotated on the workload's ServiceAccount (deprecated).
        AwsEks = "aws-eks",
        /// No identity.
        None = "none",
    }
}

open_enum! {
    /// The pod whose identity is used.
    IdentityOwner {
        /// The coordinator's.
        Keda = "keda",
        /// The workload's.
        Workload = "workload",
    }
}

/// Which identity is presented to a cloud provider.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AuthPodIdentity {
    /// The provider.
    pub provider: PodIdentityProvider,
    /// Azure only: the client ID, if it is not the annotated one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub identity_id: Option<String>,
    /// Azure only: the tenant, if it is not the default one. Requires identityId.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub identity_tenant_id: Option<String>,
    /// Azure only: the authority host, if it is not the default one. Requires identityTenantId.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub identity_authority_host: Option<String>,
    /// AWS only: the role to assume. Cannot be combined with identityOwner workload.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role_arn: Option<String>,
    /// AWS only: the external ID for assuming the role. Requires roleArn.
    #[serde(
        default,
        rename = "externalID",
        skip_serializing_if = "Option::is_none"
    )]
    pub external_id: Option<String>,
    /// The identity to use. Defaults to keda.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub identity_owner: Option<IdentityOwner>,
}
