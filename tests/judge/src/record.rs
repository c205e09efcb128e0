//! The findings in one world.

use std::collections::BTreeMap;
use std::fmt::Arguments;

use crate::rule::Rule;
use crate::world::Seconds;

#[derive(Debug, Default)]
pub(crate) struct Record {
    pub(crate) now: Seconds,
    pub(crate) is_traced: bool,
    /// Whether the controller runs free: it takes nothing over from Neap, and nothing is checked.
    pub(crate) is_free: bool,
    /// Whether it would have been asked anything else if it ran free.
    pub(crate) has_followed_neap: bool,
    pub(crate) outcome: Outcome,
    /// How often a rule let Neap recommend fewer replicas than the controller, or none.
    pub(crate) lowered: BTreeMap<Rule, u64>,
    pub(crate) syncs: u64,
    pub(crate) rules: BTreeMap<Rule, u64>,
    /// The first that no rule explains. Later ones may only be its consequences.
    pub(crate) difference: Option<String>,
}

/// Sums over the seconds of a world.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Outcome {
    pub(crate) neap_replicas: f64,
    pub(crate) hpa_replicas: f64,
    /// The replicas that the controller had beyond Neap's.
    pub(crate) shortfall: f64,
}

impl Outcome {
    pub(crate) fn add_second(&mut self, neap: i32, hpa: i32) {
        self.neap_replicas += f64::from(neap);
        self.hpa_replicas += f64::from(hpa);
        self.shortfall += f64::from((hpa - neap).max(0));
    }
}

impl Record {
    /// Notes that the controller takes over Neap's recommendation.
    pub(crate) fn grant(&mut self, rule: Rule, is_lower: bool) {
        self.apply(rule);
        self.has_followed_neap = true;
        *self.lowered.entry(rule).or_default() += u64::from(is_lower);
    }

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
