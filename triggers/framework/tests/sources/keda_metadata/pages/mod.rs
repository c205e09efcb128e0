//! The generated parts of `docs/triggers`: the peers and the fields on each page, and the index.

mod field_names;
mod meanings;
mod peers;

use neap_triggers::testing::{example, page};
use neap_triggers::{FieldDescription, TriggerConfig, TriggerContext, build, fields};

pub(crate) use field_names::assert_field_names_are_current;
use meanings::Meanings;
use peers::Peers;

/// The folder that the paths of this module start from.
const ROOT: &str = "../..";

const PEERS_HEADING: &str = "## Tested against\n";

const INDEX_HEADING: &str = "## Types\n";

/// Builds each example, and compares the generated parts. With `NEAP_WRITE_PAGES`, it replaces them.
pub(crate) fn assert_are_current(context: &TriggerContext) {
    let (mut meanings, mut peers) = (Meanings::read(), Peers::read());
    let mut index = String::from("| type | metric | tested against |\n|---|---|---|\n");
    for name in context.trigger_types() {
        let config = example(context, name);
        assert_eq!(build(&config).expect(name).warnings, [], "{name}");
        let tested = peers.take(name);
        let generated = format!(
            "{}\n## Fields\n\n{}",
            tested.list(),
            field_table(&config, &mut meanings)
        );
        let text = assert_ends_with(name, PEERS_HEADING, &generated);
        index += &format!(
            "| [{name}]({name}.md) | {} | {} |\n",
            first_sentence(&text),
            tested.summary()
        );
    }
    meanings.assert_match_the_fields();
    peers.assert_all_taken();
    assert_ends_with("README", INDEX_HEADING, &index);
}

fn field_table(config: &TriggerConfig, meanings: &mut Meanings) -> String {
    let mut table = String::from(
        "| field | meaning | values | default | from, in this order |\n|---|---|---|---|---|\n",
    );
    for field in distinct_fields(config) {
        let names = [&[field.name], field.aliases].concat().join("` or `");
        let meaning = meanings.of(&config.trigger_type, field.name);
        let default = if is_required_target(config, &field) {
            "required, except with a formula"
        } else {
            &field.default
        };
        table += &format!(
            "| `{names}` | {meaning} | {} | {default} | {} |\n",
            field.values, field.sources
        );
    }
    table
}

/// A type may read a field as text first, and parse it later. So the last description counts.
fn distinct_fields(config: &TriggerConfig) -> Vec<FieldDescription> {
    let mut distinct: Vec<FieldDescription> = Vec::new();
    for field in fields(config).expect("a valid example") {
        match distinct.iter_mut().find(|known| known.name == field.name) {
            Some(known) => *known = field,
            None => distinct.push(field),
        }
    }
    distinct
}

/// The input of a formula needs no target value, so many types require theirs in code, and not in their table.
fn is_required_target(example: &TriggerConfig, field: &FieldDescription) -> bool {
    let mut config = example.clone();
    config
        .metadata
        .retain(|key, _| key != field.name && !field.aliases.contains(&key.as_str()));
    let is_refused = config.metadata != example.metadata && build(&config).is_err();
    config.as_metric_source = true;
    is_refused && build(&config).is_ok()
}

fn first_sentence(page: &str) -> String {
    let words: Vec<_> = page.lines().skip(2).collect();
    words
        .join(" ")
        .split(". ")
        .next()
        .unwrap_or_default()
        .to_owned()
}

/// Returns the text before the heading.
fn assert_ends_with(name: &str, heading: &str, generated: &str) -> String {
    let text = std::fs::read_to_string(page(name)).expect(name);
    let (written, _) = text.split_once(heading).expect(name);
    let expected = format!(
        "{written}{heading}\n<!-- Generated from here on; see ../internals/writing-a-trigger.md. -->\n\n{generated}"
    );
    if std::env::var_os("NEAP_WRITE_PAGES").is_some() {
        std::fs::write(page(name), expected).expect(name);
    } else {
        assert_eq!(text, expected, "run this test with NEAP_WRITE_PAGES=1");
    }
    written.to_owned()
}

/// Returns the lines of a data file, without comments and empty ones.
fn data_lines(path: &str) -> Vec<String> {
    let text = std::fs::read_to_string(format!("{ROOT}/{path}")).expect(path);
    text.lines()
        .filter(|line| !line.is_empty() && !line.starts_with('#'))
        .map(str::to_owned)
        .collect()
}
