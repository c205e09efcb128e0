//! The generated parts of `docs/triggers`: the table of fields on each page, and the index.

use neap_triggers::testing::{example, page};
use neap_triggers::{TriggerConfig, TriggerContext, build, fields};

const FIELDS_HEADING: &str = "## Fields\n";

const INDEX_HEADING: &str = "## Types\n";

/// Builds each example, and compares the generated parts. With `NEAP_WRITE_PAGES`, it replaces them.
pub(crate) fn assert_are_current(context: &TriggerContext) {
    let mut index = String::from("| type | metric |\n|---|---|\n");
    for name in context.trigger_types() {
        let config = example(context, name);
        assert_eq!(build(&config).expect(name).warnings, [], "{name}");
        let text = assert_ends_with(name, FIELDS_HEADING, &field_table(&config));
        index += &format!("| [{name}]({name}.md) | {} |\n", first_sentence(&text));
    }
    assert_ends_with("README", INDEX_HEADING, &index);
}

fn field_table(config: &TriggerConfig) -> String {
    let mut table =
        String::from("| field | from, in this order | values | default |\n|---|---|---|---|\n");
    for field in fields(config).expect("a valid example") {
        let names = [&[field.name], field.aliases].concat().join("` or `");
        table += &format!(
            "| `{names}` | {} | {} | {} |\n",
            field.sources, field.values, field.default
        );
    }
    table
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
fn assert_ends_with(name: &str, heading: &str, table: &str) -> String {
    let text = std::fs::read_to_string(page(name)).expect(name);
    let (written, _) = text.split_once(heading).expect(name);
    let expected =
        format!("{written}{heading}\n<!-- Generated; see ../writing-a-trigger.md. -->\n\n{table}");
    if std::env::var_os("NEAP_WRITE_PAGES").is_some() {
        std::fs::write(page(name), expected).expect(name);
    } else {
        assert_eq!(text, expected, "run this test with NEAP_WRITE_PAGES=1");
    }
    written.to_owned()
}
