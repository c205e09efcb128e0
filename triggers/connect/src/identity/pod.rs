//! Which cloud identity a TriggerAuthentication asks for.

/// `podIdentity` of a `TriggerAuthentication`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PodIdentity {
    /// `provider`; empty if not set.
    pub provider: String,
    /// `identityId`.
    pub identity_id: String,
    /// `identityTenantId`.
    pub identity_tenant_id: String,
    /// `identityAuthorityHost`.
    pub identity_authority_host: String,
    /// `roleArn`, or the role of the workload's ServiceAccount if the identity is the workload's.
    pub role_arn: String,
    /// `identityOwner`.
    pub identity_owner: String,
    /// `externalID`.
    pub external_id: String,
}

impl PodIdentity {
    /// Returns whether a provider other than `none` is set.
    #[must_use]
    pub fn is_enabled(&self) -> bool {
        !matches!(self.provider.as_str(), "" | "none")
    }
}
