//! `boundServiceAccountToken`: tokens of the ServiceAccounts that the administrator has listed.

use std::sync::Arc;
use std::time::Duration;

use neap_api::trigger_authentication::BoundServiceAccountToken;
use neap_connect::FieldError;

use crate::scope::Scope;
use crate::settings::{StoreSettings, TokenAudience};
use crate::store::{Fetch, Fetched, Store};
use crate::token_issuer::{TokenError, TokenIssuer};

/// Every API server allows this lifetime.
const LIFETIME: Duration = Duration::from_secs(3_600);

/// A ServiceAccount for which tokens may be created.
pub(crate) struct Account {
    issuer: Arc<dyn TokenIssuer>,
    listed: TokenAudience,
}

impl Account {
    pub(crate) fn new(
        name: &str,
        scope: &Scope<'_>,
        settings: &StoreSettings,
    ) -> Result<Self, FieldError> {
        let find = |namespace: &str| {
            let mut listed = settings.token_audiences.iter();
            listed.find(|account| account.namespace == namespace && account.name == name)
        };
        let listed = match scope.cluster_namespaces {
            Some(namespaces) => namespaces.iter().find_map(|namespace| find(namespace)),
            None => find(scope.namespace),
        };
        let allowed = "an administrator must list it with an audience in the chart value authentication.boundTokens";
        let listed =
            listed.ok_or_else(|| FieldError::invalid("serviceAccountName", name, allowed))?;
        Ok(Self {
            issuer: scope.token_issuer.clone(),
            listed: listed.clone(),
        })
    }

    pub(crate) async fn token(&self) -> Result<String, TokenError> {
        let TokenAudience {
            namespace,
            name,
            audience,
        } = &self.listed;
        self.issuer
            .create_token(namespace, name, audience, LIFETIME)
            .await
    }
}

/// Accounts by the name of their parameter.
pub(crate) struct BoundTokens(Vec<(String, Account)>);

impl BoundTokens {
    pub(crate) fn new(
        tokens: &[BoundServiceAccountToken],
        scope: &Scope<'_>,
        settings: &StoreSettings,
    ) -> Result<Self, FieldError> {
        let accounts = tokens.iter().map(|token| {
            let account = Account::new(&token.service_account_name, scope, settings)?;
            Ok((token.parameter.clone(), account))
        });
        accounts.collect::<Result<_, _>>().map(Self)
    }
}

impl Store for BoundTokens {
    fn fetch(&self) -> Fetch<'_> {
        Box::pin(async {
            let mut fetched = Fetched::new(LIFETIME / 2);
            fetched.is_dynamic = true;
            for (parameter, account) in &self.0 {
                fetched.add(parameter, Some(&account.token().await?))?;
            }
            Ok(fetched)
        })
    }
}
