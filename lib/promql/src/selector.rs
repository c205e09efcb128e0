//! Divides the matchers of a selector between the agent, which sees the labels of a series, and the evaluation.

use neap_exposition::{CompiledMatcher, Filter, MatchOp, Matcher, NAME_LABEL, Selection};
use promql_parser::label;
use promql_parser::parser::VectorSelector;

use crate::compile::Needs;
use crate::tree::Selector;
use crate::{NAMESPACE_LABEL, POD_LABEL, QueryError, guard};

impl Needs {
    /// Applies the agent's limit for all regular expressions together. Those that stay here get the same one.
    pub(crate) fn check_patterns(&mut self) -> Result<(), QueryError> {
        let own = Selection {
            selectors: vec![std::mem::take(&mut self.own_patterns)],
            ..Selection::default()
        };
        if own.selectors[0].len() > Selection::MAX_MATCHERS {
            return Err(QueryError(format!(
                "it has too many regular expressions for pod and namespace; at most {} are allowed",
                Selection::MAX_MATCHERS
            )));
        }
        Filter::new(&own)
            .and_then(|_| Filter::new(&self.selection))
            .map_err(|error| QueryError(error.to_string()))?;
        Ok(())
    }

    pub(crate) fn selector(&mut self, selector: &VectorSelector) -> Result<Selector, QueryError> {
        let (mut pod, mut namespace, mut for_agent) = (Vec::new(), Vec::new(), Vec::new());
        let mut selects_everything = true;
        for matcher in matchers(selector)? {
            let compiled =
                CompiledMatcher::new(&matcher).map_err(|error| QueryError(error.to_string()))?;
            let list = match matcher.label.as_str() {
                POD_LABEL => &mut pod,
                NAMESPACE_LABEL => &mut namespace,
                _ => {
                    selects_everything &= compiled.matches("");
                    for_agent.push(matcher);
                    continue;
                }
            };
            list.push(compiled);
            if matches!(matcher.op, MatchOp::Matches | MatchOp::NotMatches) {
                self.own_patterns.push(matcher);
            }
        }
        if selects_everything {
            return Err(QueryError(
                "a selector needs the name of a metric, or a label other than pod and namespace that must not be empty"
                    .to_owned(),
            ));
        }
        Ok(Selector {
            index: self.index_of(for_agent)?,
            pod,
            namespace,
        })
    }

    fn index_of(&mut self, matchers: Vec<Matcher>) -> Result<u8, QueryError> {
        let selectors = &mut self.selection.selectors;
        let index = selectors
            .iter()
            .position(|other| *other == matchers)
            .unwrap_or_else(|| {
                selectors.push(matchers);
                selectors.len() - 1
            });
        u8::try_from(index)
            .ok()
            .filter(|_| index < Selection::MAX_SELECTORS)
            .ok_or_else(|| {
                QueryError(format!(
                    "it has too many different selectors; at most {} are allowed",
                    Selection::MAX_SELECTORS
                ))
            })
    }
}

/// Returns the matchers of a selector in a fixed order, with the name of the metric as one of them.
fn matchers(selector: &VectorSelector) -> Result<Vec<Matcher>, QueryError> {
    if !selector.matchers.or_matchers.is_empty() {
        return Err(QueryError::unsupported(
            "`or` between matchers",
            "use =~, or `or` between selectors",
        ));
    }
    let name = selector
        .name
        .iter()
        .map(|name| (NAME_LABEL, MatchOp::Equal, name.as_str()));
    let labels = selector.matchers.matchers.iter().map(|matcher| {
        let plain = if matcher.op == label::MatchOp::Equal {
            MatchOp::Equal
        } else {
            MatchOp::NotEqual
        };
        let (op, value) =
            guard::regular_expression(&matcher.value).unwrap_or((plain, &matcher.value));
        (matcher.name.as_str(), op, value)
    });
    let mut matchers = Vec::new();
    for (label, op, value) in name.chain(labels) {
        check_label(label)?;
        if value.len() > Selection::MAX_TEXT {
            return Err(QueryError(format!(
                "the value for the label {label} has {} bytes; at most {} are allowed",
                value.len(),
                Selection::MAX_TEXT
            )));
        }
        matchers.push(Matcher {
            label: label.to_owned(),
            op,
            value: value.to_owned(),
        });
    }
    matchers.sort_unstable();
    matchers.dedup();
    if matchers.len() > Selection::MAX_MATCHERS {
        return Err(QueryError(format!(
            "a selector has {} matchers, counting its name; at most {} are allowed",
            matchers.len(),
            Selection::MAX_MATCHERS
        )));
    }
    Ok(matchers)
}

pub(crate) fn check_label(label: &str) -> Result<(), QueryError> {
    if (1..=Selection::MAX_TEXT).contains(&label.len()) {
        return Ok(());
    }
    Err(QueryError(format!(
        "the name of a label has {} bytes; 1 to {} are allowed",
        label.len(),
        Selection::MAX_TEXT
    )))
}
