//! The examples on the pages in `docs/triggers`.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::Deserialize;
use serde_json::Value;

use crate::{TriggerConfig, TriggerContext};

/// Returns the path of a page.
pub fn page(name: &str) -> PathBuf {
    let directory = std::env::current_dir().expect("working directory");
    let pages = directory
        .ancestors()
        .map(|root| root.join("docs/triggers"))
        .find(|pages| pages.is_dir());
    pages.expect("a checkout").join(format!("{name}.md"))
}

/// Returns the example of a type. The first block of YAML is the trigger, and the second its authentication.
pub fn example(context: &TriggerContext, trigger_type: &str) -> TriggerConfig {
    let page = std::fs::read_to_string(page(trigger_type)).expect(trigger_type);
    let mut blocks = page
        .split("```")
        .filter_map(|block| block.strip_prefix("yaml"))
        .map(|yaml| serde_saphyr::from_str::<Value>(yaml).expect(yaml));
    let texts = |map: &Value| BTreeMap::deserialize(map).expect(trigger_type);
    let trigger = blocks.next().expect(trigger_type);
    assert_eq!(trigger["type"], trigger_type);
    let mut config = TriggerConfig::new(trigger_type, context.clone());
    config.metadata = texts(&trigger["metadata"]);
    config.metric_type = trigger["metricType"].as_str().map(str::to_owned);
    if let Some(login) = blocks.next() {
        match login["podIdentity"]["provider"].as_str() {
            Some(provider) => config.pod_identity.provider = provider.to_owned(),
            None => config.auth_params = texts(&login).into(),
        }
    }
    config
}
