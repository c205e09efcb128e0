//! The subjects of a consumer's messages.

use neap_connect::json::elements;
use serde_json::Value;

pub(super) const MAX_SUBJECTS: usize = 64;
const MAX_LENGTH: usize = 256;

/// Returns the filters of the consumer, or else the subjects of its stream. Never more than the stream has: a subscription
/// to the subject on which a consumer delivers would use up its deliveries.
pub(super) fn of(stream: &Value, consumer: &Value) -> Vec<String> {
    let subjects = valid(elements(&stream["subjects"]).iter());
    let filters = valid(
        elements(&consumer["filter_subjects"])
            .iter()
            .chain([&consumer["filter_subject"]]),
    );
    let is_in_stream = |filter: &String| subjects.iter().any(|subject| covers(subject, filter));
    if (1..=MAX_SUBJECTS).contains(&filters.len()) && filters.iter().all(is_in_stream) {
        filters
    } else {
        subjects
    }
}

/// Returns one more than [`MAX_SUBJECTS`] if there are too many.
fn valid<'a>(subjects: impl Iterator<Item = &'a Value>) -> Vec<String> {
    subjects
        .filter_map(Value::as_str)
        .filter(|subject| (1..=MAX_LENGTH).contains(&subject.len()))
        // A space would join a queue group, and a line break would begin another command.
        .filter(|subject| !subject.contains(char::is_whitespace))
        .take(MAX_SUBJECTS + 1)
        .map(str::to_owned)
        .collect()
}

/// Whether `wide` matches every subject that `narrow` matches.
fn covers(wide: &str, narrow: &str) -> bool {
    let mut narrow = narrow.split('.');
    for token in wide.split('.') {
        match (token, narrow.next()) {
            (">", Some(_)) => return true,
            ("*", Some(other)) if other != ">" => {}
            (_, Some(other)) if other == token => {}
            _ => return false,
        }
    }
    narrow.next().is_none()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    #[test]
    fn only_filters_within_the_stream_replace_its_subjects() {
        let stream = json!({"subjects": ["a.*", "b.>", "c 1\r\nPUB c 0"]});
        let of = |filter| super::of(&stream, &json!({"filter_subject": filter}));
        for filter in ["a.x", "a.*", "b.x.y", "b.>"] {
            assert_eq!(of(filter), [filter]);
        }
        for filter in ["", ">", "*.x", "a.>", "a.x.y", "b", "a.x workers"] {
            assert_eq!(of(filter), ["a.*", "b.>"], "{filter}");
        }
    }
}
