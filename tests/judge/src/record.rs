//! The findings in one world.

use std::collections::BTreeMap;
use std::fmt::Arguments;

use crate::rule::Rule;
use crate::world::Seconds;

#[derive(Debug, Default)]
pub(crate) struct Record {
    pub(crate) now: Seconds,
    pub(crate) is_traced: bool,
    pub(crate) syncs: u64,
    pub(crate) rules: BTreeMap<Rule, u64>,
    /// The first that no rule explains. Later ones may only be its consequences.
    pub(crate) difference: Option<String>,
}

impl Record {
    pub(crate) fn apply(&mut self, rule: Rule) {
        *self.rules.entry(rule).or_default() += 1;
        self.trace(format_args!("rule: {}", rule.name()));
    }

    pub(crate) fn differ(&mut self, how: String) {
        if self.difference.is_none() {
            self.trace(format_args!("DIFFERENCE: {how}"));
            self.difference = Some(format!("at {} s, {how}", self.now));
        }
    }

    pub(crate) fn trace(&self, line: Arguments<'_>) {
        if self.is_traced {
            println!("{:3} s  {line}", self.now);
        }
    }
}
