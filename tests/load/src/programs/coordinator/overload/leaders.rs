//! Counts leaders in the coordinators' logs.
//!
//! Releases have no metric for that. Polling would miss short terms, and the term also rises in elections that nobody wins.

use std::collections::HashSet;
use std::path::Path;

use anyhow::Result;
use neap_load::replicas::names::{REPLICAS, coordinator};

/// Returns the number of leaders so far. A member that is elected again counts again.
pub(super) fn count(root: &Path) -> Result<usize> {
    let mut leaders = HashSet::new();
    for ordinal in 0..REPLICAS {
        let log = std::fs::read_to_string(root.join(format!("{}.log", coordinator(ordinal))))?;
        leaders.extend(log.lines().filter_map(leader_id).map(str::to_owned));
    }
    Ok(leaders.len())
}

/// Returns the term and member of the leader that a line announces.
fn leader_id(line: &str) -> Option<&str> {
    let (_, fields) = line.split_once("leadership changed")?;
    let (_, value) = fields.split_once(" leader=\"")?;
    Some(value.split_once('"')?.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_election_with_a_winner_counts_once() {
        let first = "INFO leadership changed term=1 leader=\"1.1\" is_self=false\n";
        let nobody = "INFO leadership changed term=2 is_self=false\n";
        let again = "INFO leadership changed term=3 leader=\"3.1\" is_self=true\n";
        let logs = [
            [first, nobody, again].concat(),
            first.repeat(2),
            String::new(),
        ];
        let root = tempfile::tempdir().unwrap();
        for (ordinal, log) in (0..REPLICAS).zip(logs) {
            let name = format!("{}.log", coordinator(ordinal));
            std::fs::write(root.path().join(name), log).unwrap();
        }
        assert_eq!(count(root.path()).unwrap(), 2);
    }
}
