//! An application in Microsoft Entra ID, which KEDA 2.21 has added.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::ValueFromSecret;

/// An application with either a secret or a certificate.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AzureServicePrincipal {
    /// Tenant ID.
    pub tenant_id: String,
    /// Client ID.
    pub client_id: String,
    /// Client secret.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_secret: Option<AzureServicePrincipalSecret>,
    /// A certificate with its key, in PEM or PKCS #12.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_certificate: Option<AzureServicePrincipalSecret>,
    /// Password of the certificate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_certificate_password: Option<AzureServicePrincipalSecret>,
    /// Name of the cloud. AzurePublicCloud by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cloud: Option<String>,
    /// URL of Entra ID in the cloud Private.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub active_directory_endpoint: Option<String>,
}

/// A secret of the application.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AzureServicePrincipalSecret {
    /// Where the value is stored.
    pub value_from: ValueFromSecret,
}

impl AzureServicePrincipal {
    /// Returns the plain values, each with the parameter under which triggers get it. The names are KEDA's.
    pub fn parameters(&self) -> [(&'static str, &str); 4] {
        [
            ("azureServicePrincipalTenantId", &self.tenant_id),
            ("azureServicePrincipalClientId", &self.client_id),
            (
                "azureServicePrincipalCloud",
                self.cloud.as_deref().unwrap_or_default(),
            ),
            (
                "azureServicePrincipalActiveDirectoryEndpoint",
                self.active_directory_endpoint
                    .as_deref()
                    .unwrap_or_default(),
            ),
        ]
    }

    /// Like [`parameters`](Self::parameters), for the secrets that are set.
    pub fn secrets(&self) -> impl Iterator<Item = (&'static str, &ValueFromSecret)> {
        let secrets = [
            ("azureServicePrincipalClientSecret", &self.client_secret),
            (
                "azureServicePrincipalClientCertificate",
                &self.client_certificate,
            ),
            (
                "azureServicePrincipalClientCertificatePassword",
                &self.client_certificate_password,
            ),
        ];
        secrets
            .into_iter()
            .filter_map(|(parameter, secret)| Some((parameter, &secret.as_ref()?.value_from)))
    }
}
