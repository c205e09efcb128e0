//! `filePath`: a JSON object in a file of the coordinator.

use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};
use std::time::Duration;

use neap_connect::FieldError;
use tokio::io::AsyncReadExt;

use crate::scope::Scope;
use crate::settings::StoreSettings;
use crate::store::{Fetch, Fetched, Store};

const MAX_FILE_BYTES: u64 = 1 << 20;

pub(crate) struct File {
    name: String,
    path: PathBuf,
}

impl File {
    pub(crate) fn new(
        name: &str,
        scope: &Scope<'_>,
        settings: &StoreSettings,
    ) -> Result<Self, FieldError> {
        let invalid = |allowed| Err(FieldError::invalid("filePath", name, allowed));
        if scope.cluster_namespaces.is_none() {
            return invalid("only a ClusterTriggerAuthentication may have it");
        }
        let Some(root) = &settings.file_root else {
            return invalid(
                "it needs the chart value authentication.fileVolume or authentication.fileRoot",
            );
        };
        if !Path::new(name)
            .components()
            .all(|part| matches!(part, Component::Normal(_) | Component::CurDir))
        {
            return invalid("it must be a relative path without ..");
        }
        Ok(Self {
            name: name.to_owned(),
            path: root.join(name),
        })
    }

    async fn read(&self) -> std::io::Result<BTreeMap<String, String>> {
        let (file, mut json) = (tokio::fs::File::open(&self.path).await?, Vec::new());
        file.take(MAX_FILE_BYTES).read_to_end(&mut json).await?;
        Ok(serde_json::from_slice(&json)?)
    }
}

impl Store for File {
    fn fetch(&self) -> Fetch<'_> {
        Box::pin(async {
            let parameters = self.read().await.map_err(|error| {
                let allowed = format!(
                    "it must be a file with a JSON object of texts ({})",
                    error.kind()
                );
                FieldError::invalid("filePath", &self.name, allowed)
            })?;
            // Reading a file costs nothing.
            let mut fetched = Fetched::new(Duration::ZERO);
            for (name, value) in &parameters {
                fetched.add(name, Some(value))?;
            }
            Ok(fetched)
        })
    }
}
