//! The table of suites. The head of its file explains the fields.

use std::fs;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde::Deserialize;

pub(crate) const FILE: &str = "tests/suites.toml";

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Table {
    #[serde(rename = "suite")]
    pub(crate) suites: Vec<Suite>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Tier {
    Small,
    Gate,
    Changed,
    Named,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Suite {
    /// Its place in the table.
    #[serde(skip)]
    pub(crate) place: usize,
    pub(crate) name: String,
    pub(crate) about: String,
    pub(crate) tier: Tier,
    command: Option<String>,
    #[serde(default = "default_deadline")]
    deadline: f64,
    pub(crate) bed: Option<String>,
    #[serde(default)]
    needs: Vec<String>,
    #[serde(default)]
    pub(crate) paths: Vec<String>,
    #[serde(default)]
    pub(crate) may_skip: Vec<String>,
    #[serde(default)]
    pub(crate) takes_arguments: bool,
    #[serde(default)]
    pub(crate) after: Vec<String>,
    #[serde(default)]
    pub(crate) idle: bool,
    #[serde(default)]
    pub(crate) essential: bool,
}

fn default_deadline() -> f64 {
    20.0
}

impl Table {
    pub(crate) fn read() -> Result<Self> {
        let text = fs::read_to_string(FILE).with_context(|| format!("reading {FILE}"))?;
        let mut table: Self = toml::from_str(&text).context(FILE)?;
        for place in 0..table.suites.len() {
            table.suites[place].place = place;
            let (suite, earlier) = (&table.suites[place], &table.suites[..place]);
            let context = || format!("{FILE}: the suite '{}'", suite.name);
            suite.check(earlier).with_context(context)?;
        }
        Ok(table)
    }

    pub(crate) fn of_tier(&self, tier: Tier) -> impl Iterator<Item = &Suite> {
        self.suites.iter().filter(move |suite| suite.tier == tier)
    }

    /// Returns the suites whose passes are recorded, without those that need a peer.
    pub(crate) fn recorded(&self) -> impl Iterator<Item = &Suite> {
        self.of_tier(Tier::Changed)
            .filter(|suite| suite.peer().is_none())
    }
}

impl Suite {
    fn check(&self, earlier: &[Self]) -> Result<()> {
        ensure!(
            earlier.iter().all(|other| other.name != self.name),
            "an earlier suite has this name"
        );
        ensure!(
            !self.family().is_empty()
                && !self.family().starts_with('-')
                && self.family() != "changed"
                && self.options().all(|word| word.starts_with("--")),
            "a name is a word other than 'changed', followed by any options with two dashes"
        );
        ensure!(
            self.deadline > 0.0 && self.deadline <= 1440.0,
            "deadline is {}; allowed are minutes above 0, up to 1440",
            self.deadline
        );
        ensure!(
            self.paths.is_empty() != (self.tier == Tier::Changed),
            "the tier 'changed' needs paths, and the other tiers have none"
        );
        for name in &self.after {
            let is_it = |other: &Self| other.name == *name && other.tier == Tier::Gate;
            ensure!(
                self.tier == Tier::Gate && earlier.iter().any(is_it),
                "after has '{name}'; a suite of the gate may name earlier suites of the gate"
            );
        }
        Ok(())
    }

    /// Returns the first word of the name, which the parts of a long suite share.
    pub(crate) fn family(&self) -> &str {
        self.name.split(' ').next().unwrap_or_default()
    }

    pub(crate) fn options(&self) -> impl Iterator<Item = &str> {
        self.name.split(' ').skip(1)
    }

    pub(crate) fn command(&self) -> Vec<String> {
        let default = || format!("tests/suites/{}", self.name);
        let line = self.command.clone().unwrap_or_else(default);
        line.split_whitespace().map(str::to_owned).collect()
    }

    pub(crate) fn deadline(&self) -> Duration {
        Duration::from_secs_f64(self.deadline * 60.0)
    }

    pub(crate) fn needs(&self) -> impl Iterator<Item = &str> {
        let bed = self.bed.as_ref().map(|_| "bed");
        bed.into_iter().chain(self.needs.iter().map(String::as_str))
    }

    /// Returns the variable with the folder of a peer: another project's program or data, which no test fetches.
    pub(crate) fn peer(&self) -> Option<&str> {
        self.needs().find(|need| need.starts_with("NEAP_"))
    }
}
