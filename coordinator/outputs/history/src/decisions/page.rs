//! The changes as pages of the peer call.

use neap_answers::Gap;
use neap_units::{AutoscalerKind, ObjectKey};
use serde::{Deserialize, Serialize};

use super::decision::DecisionRow;
use super::memory::History;

const OF_SCALED_OBJECTS: &str = "decisions";
const OF_HPAS: &str = "hpa-decisions";
/// The names in the peer call, in the order of a copy.
pub(crate) const NAMES: [&str; 2] = [OF_SCALED_OBJECTS, OF_HPAS];
/// A page takes no further changes once they have this size, in bytes.
const PAGE_BYTES: usize = 1 << 20;

/// Returns the name under which the changes of a target are offered.
pub(super) fn name_of(key: &ObjectKey) -> &'static str {
    match key.kind {
        AutoscalerKind::ScaledObject => OF_SCALED_OBJECTS,
        AutoscalerKind::Hpa => OF_HPAS,
    }
}

/// It is sent as postcard, so other fields need other [`NAMES`].
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Page {
    pub(super) changes: Vec<DecisionRow>,
    pub(super) gaps: Vec<Gap>,
    /// `MICROSECONDS TARGET` of the last change. `None` on the last page.
    pub(super) next_after: Option<String>,
}

/// Encodes the changes that follow `after`: by target, and oldest first for each.
pub(crate) fn page(history: &History, name: &str, after: &str) -> Result<Vec<u8>, String> {
    let after = parse_after(after)
        .ok_or_else(|| format!("after: {after:?} is not allowed; allowed: MICROSECONDS TARGET"))?;
    let (keys, gaps) = history.targets_and_gaps();
    let keys = keys.into_iter().filter(|key| name_of(key) == name);
    let mut targets = Vec::from_iter(keys.map(|key| (key.to_string(), key)));
    targets.retain(|(target, _)| target.as_str() >= after.0);
    targets.sort_unstable();
    let mut page = Page {
        gaps,
        ..Page::default()
    };
    let mut bytes = 0;
    'filling: for (target, key) in &targets {
        let changes = history.decisions(key).0.into_iter().rev();
        let unsent = changes.filter(|change| (target.as_str(), change.at.as_microsecond()) > after);
        for row in unsent.filter_map(|change| change.to_row(key)) {
            let at_micros = row.at_micros;
            bytes += row.decision.len();
            page.changes.push(row);
            if bytes >= PAGE_BYTES {
                page.next_after = Some(format!("{at_micros} {target}"));
                break 'filling;
            }
        }
    }
    postcard::to_vec(&page).map_err(|error| error.to_string())
}

fn parse_after(text: &str) -> Option<(&str, i64)> {
    if text.is_empty() {
        return Some(("", 0));
    }
    let (at_micros, target) = text.split_once(' ')?;
    Some((target, at_micros.parse().ok()?))
}

#[cfg(test)]
#[path = "page_test.rs"]
mod tests;
