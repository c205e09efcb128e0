//! All trigger types, with those of the drivers, against KEDA's recorded behaviour and against random metadata.

mod addresses;
mod edge_cases;
mod keda_vectors;
mod pages;
mod random_metadata;

use neap_api::{ScaleTrigger, ScaledObject};
use neap_triggers::{TriggerContext, lint};

#[test]
#[ignore = "needs NEAP_VECTORS: tests/run unit"]
fn triggers_match_recorded_behaviour_of_keda() {
    keda_vectors::assert_matches_keda(&TriggerContext::new(neap_drivers::all()));
}

#[test]
fn any_metadata_is_built_or_refused_without_showing_secrets() {
    random_metadata::assert_handles_any_metadata(&TriggerContext::new(neap_drivers::all()));
}

#[test]
fn each_type_has_a_current_page_with_a_valid_example() {
    pages::assert_are_current(&TriggerContext::new(neap_drivers::all()));
}

#[test]
fn builds_without_drivers_know_the_fields_of_all_types() {
    pages::assert_field_names_are_current(&TriggerContext::new(neap_drivers::all()));
}

#[test]
fn the_examples_of_all_types_get_no_warning() {
    let context = TriggerContext::new(neap_drivers::all());
    for name in context.trigger_types() {
        let example = neap_triggers::testing::example(&context, name);
        let mut object = ScaledObject::default();
        object.spec.triggers.push(ScaleTrigger {
            type_: example.trigger_type,
            metadata: example.metadata,
            metric_type: example.metric_type,
            ..ScaleTrigger::default()
        });
        assert_eq!(lint::scaled_object(&object, lint::Known::default()), []);
        assert_eq!(lint::missing_fields(&object.spec.triggers), []);
    }
}

#[test]
fn every_type_of_keda_is_available() {
    let available = TriggerContext::new(neap_drivers::all()).trigger_types();
    for name in neap_triggers::KEDA_TYPES {
        assert!(available.contains(name), "{name}");
    }
}
