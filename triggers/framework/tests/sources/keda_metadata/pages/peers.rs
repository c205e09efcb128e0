//! What each type is tested against. The suite `triggers` checks the same file against the tests that it has run.

use std::collections::BTreeMap;

const FILE: &str = "tests/triggers/peers.txt";

const IN_CI: &str = "in CI";

const OCCASIONS: [&str; 3] = [IN_CI, "outside CI", "by hand"];

pub(super) struct Peers(BTreeMap<String, Tested>);

/// The peers of one type.
#[derive(Default)]
pub(super) struct Tested(Vec<Peer>);

struct Peer {
    name: String,
    occasion: String,
}

impl Peers {
    pub(super) fn read() -> Self {
        let mut by_type = BTreeMap::<_, Tested>::new();
        for line in super::data_lines(FILE) {
            let cells: Vec<_> = line.split(" | ").collect();
            let [trigger_type, occasion, name, ref tests @ ..] = cells[..] else {
                panic!("{FILE} has too few cells in: {line}");
            };
            assert!(
                OCCASIONS.contains(&occasion),
                "{FILE} needs one of {OCCASIONS:?} in: {line}"
            );
            for test in tests {
                let code = std::fs::read_to_string(format!("{}/{test}", super::ROOT));
                assert!(
                    code.is_ok_and(|code| code.contains(trigger_type)),
                    "{FILE} names {test}, which does not exist or has no {trigger_type}"
                );
            }
            let tested = by_type.entry(trigger_type.to_owned()).or_default();
            tested.0.push(Peer {
                name: name.to_owned(),
                occasion: occasion.to_owned(),
            });
        }
        Self(by_type)
    }

    pub(super) fn take(&mut self, trigger_type: &str) -> Tested {
        let tested = self.0.remove(trigger_type).unwrap_or_default();
        assert!(
            tested.0.iter().any(|peer| peer.occasion == IN_CI),
            "{FILE} has no test of {trigger_type} in CI"
        );
        tested
    }

    pub(super) fn assert_all_taken(&self) {
        let unknown: Vec<_> = self.0.keys().collect();
        assert!(unknown.is_empty(), "{FILE} has unknown types: {unknown:?}");
    }
}

impl Tested {
    /// Returns the peers for the type's page.
    pub(super) fn list(&self) -> String {
        let mut list = String::new();
        for Peer { name, occasion } in &self.0 {
            list += &format!("* Tested {occasion}: {name}\n");
        }
        if !self.0.iter().any(|peer| peer.name.starts_with("real")) {
            list += "\nNo test uses the real event source.\n";
        }
        list
    }

    /// Returns the peers for the index.
    pub(super) fn summary(&self) -> String {
        let names = self
            .0
            .iter()
            .map(|Peer { name, occasion }| match occasion.as_str() {
                IN_CI => name.clone(),
                _ => format!("{name} ({occasion})"),
            });
        names.collect::<Vec<_>>().join("; ")
    }
}
