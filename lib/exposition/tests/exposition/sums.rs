//! Selections that would have too many series.

use std::sync::Arc;

use neap_exposition::{Filter, Reader, Selection, TooManySeries};

use super::selector;

#[test]
fn series_are_added_up_only_on_request_and_above_the_limit() {
    let values = |sums_if_too_many, limit| {
        let selection = Selection {
            selectors: vec![selector("x", &[])],
            labels: vec!["kept".to_owned()],
            sums_if_too_many,
        };
        let mut reader = Reader::new(vec![(Arc::new(Filter::new(&selection).unwrap()), limit)]);
        for id in 0..5 {
            let line = format!("x{{id=\"{id}\",kept=\"{}\"}} 1\n", id % 2);
            reader.feed(line.as_bytes()).unwrap();
        }
        reader.finish().unwrap().remove(0).map(|found| found.values)
    };
    assert_eq!(values(true, 5), Ok(vec![1.0; 5]));
    assert_eq!(values(true, 2), Ok(vec![3.0, 2.0]));
    assert_eq!(values(true, 1), Err(TooManySeries));
    assert_eq!(values(false, 2), Err(TooManySeries));
}
