use std::collections::BTreeMap;
use std::fmt;

/// The results of the cases in a file.
pub(crate) struct Report {
    name: String,
    passed: usize,
    differences: Vec<String>,
    failed: usize,
    excluded: BTreeMap<String, usize>,
}

impl Report {
    pub(crate) fn new(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            passed: 0,
            differences: Vec::new(),
            failed: 0,
            excluded: BTreeMap::new(),
        }
    }

    pub(crate) fn pass(&mut self) {
        self.passed += 1;
    }

    /// Counts a case that differs because of Go's arithmetic, by its tag.
    pub(crate) fn exclude(&mut self, tag: &str) {
        *self.excluded.entry(tag.to_owned()).or_default() += 1;
    }

    /// Counts a case that differs, and records the first ten with both results.
    pub(crate) fn fail(&mut self, case: &str, found: &str, expected: &str) {
        self.failed += 1;
        if self.differences.len() < 10 {
            self.differences.push(format!(
                "  {case}\n    engine:   {found}\n    recorded: {expected}"
            ));
        }
    }

    pub(crate) fn cases(&self) -> usize {
        self.passed + self.failed + self.excluded.values().sum::<usize>()
    }

    pub(crate) fn failed(&self) -> usize {
        self.failed
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}: passed {} of {}",
            self.name,
            self.passed,
            self.passed + self.failed
        )?;
        if !self.excluded.is_empty() {
            let each = self
                .excluded
                .iter()
                .map(|(tag, count)| format!("{tag} {count}"));
            let total: usize = self.excluded.values().sum();
            let tags = each.collect::<Vec<_>>().join(", ");
            write!(f, ", {total} excluded ({tags})")?;
        }
        for difference in &self.differences {
            write!(f, "\n{difference}")?;
        }
        Ok(())
    }
}
