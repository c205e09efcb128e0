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

/// Returns the example of a type, from the first block of YAML on its page.
///
/// The block has a ScaledObject, and may have a TriggerAuthentication and a Secret whose keys are the parameters.
pub fn example(context: &TriggerContext, trigger_type: &str) -> TriggerConfig {
    let page = std::fs::read_to_string(page(trigger_type)).expect(trigger_type);
    let mut objects = page
        .split("```")
        .find_map(|block| block.strip_prefix("yaml"))
        .expect(trigger_type)
        .split("\n---\n")
        .map(|yaml| serde_saphyr::from_str::<Value>(yaml).expect(yaml));
    let texts = |map: &Value| BTreeMap::deserialize(map).expect(trigger_type);
    let scaled_object = objects.next().expect(trigger_type);
    let trigger = &scaled_object["spec"]["triggers"][0];
    assert_eq!(trigger["type"], trigger_type);
    let mut config = TriggerConfig::new(trigger_type, context.clone());
    config.metadata = texts(&trigger["metadata"]);
    config.metric_type = trigger["metricType"].as_str().map(str::to_owned);
    for object in objects {
        if let Some(provider) = object["spec"]["podIdentity"]["provider"].as_str() {
            config.pod_identity.provider = provider.to_owned();
        }
        if let Some(parameters) = object.get("stringData") {
            config.auth_params = texts(parameters).into();
        }
    }
    config
}
