//! The lists that come from the table: for people, for the workflows, and for pages.

use anyhow::Result;

use crate::passes;
use crate::table::{Suite, Table, Tier};

#[derive(Debug, Clone, Copy)]
pub(crate) enum List {
    Described,
    Recorded,
    Stale,
    GatePage,
    ChangedPage,
}

impl List {
    pub(crate) fn named(option: &str) -> Option<Self> {
        Some(match option {
            "--list" => Self::Described,
            "--list=extra" => Self::Recorded,
            "--stale" => Self::Stale,
            "--list=gate.md" => Self::GatePage,
            "--list=changed.md" => Self::ChangedPage,
            _ => return None,
        })
    }

    pub(crate) fn text(self, table: &Table) -> Result<String> {
        let name = |suite: &Suite| format!("{}\n", suite.name);
        Ok(match self {
            Self::Described => described(table),
            Self::Recorded => table.recorded().map(name).collect(),
            Self::Stale => passes::stale(table)?.into_iter().map(name).collect(),
            Self::GatePage => markdown(table.of_tier(Tier::Gate)),
            Self::ChangedPage => markdown(table.of_tier(Tier::Changed)),
        })
    }
}

fn described(table: &Table) -> String {
    let sections = [
        (Tier::Small, "tests/run"),
        (Tier::Gate, "tests/run --ci"),
        (Tier::Changed, "tests/run changed, if they are stale"),
        (Tier::Named, "only by name"),
    ];
    let line = |suite: &Suite| format!("  {:28}  {}\n", suite.name, suite.about);
    let section = |(tier, title)| {
        let lines: String = table.of_tier(tier).map(line).collect();
        format!("{title}:\n{lines}")
    };
    sections.map(section).join("\n")
}

fn markdown<'a>(suites: impl Iterator<Item = &'a Suite>) -> String {
    let row = |suite: &Suite| {
        let peer = suite.peer().map(|variable| format!("; needs `{variable}`"));
        format!(
            "| `{}` | {}{} |\n",
            suite.name,
            suite.about,
            peer.unwrap_or_default()
        )
    };
    "| suite | checks |\n|---|---|\n".to_owned() + &suites.map(row).collect::<String>()
}
