//! The sources of a TriggerAuthentication other than Secrets, ConfigMaps and variables: Vault, the secret managers of
//! AWS, Azure and Google, tokens of ServiceAccounts, and files.
//!
//! [`SecretStores::read`] returns a [`Lease`] for each source. It has the parameters, and detects when they change.

mod aws;
mod azure;
mod bound_token;
mod file;
mod google;
mod lease;
mod logins;
mod scope;
mod settings;
mod sources;
mod store;
mod stores;
mod token_issuer;
mod vault;

pub use lease::Lease;
pub use scope::{Scope, secret_refs, uses_workload_role};
pub use settings::{StoreBudget, StoreSettings, TokenAudience};
pub use store::StoreError;
pub use stores::{SecretStores, SourceError};
pub use token_issuer::{TokenError, TokenIssuer};
