//! Fuzz targets for `pod-metric`: the text that pods expose, and the queries that tenants write.

use std::sync::{Arc, LazyLock};

use neap_exposition::{
    Entry, Filter, MatchOp, Matcher, NAME_LABEL, Reader, Scrape, Selected, Selection, TextError,
    TooManySeries, entries,
};
use neap_promql::{PodScrapes, Query};

type Filters = [(Arc<Filter>, usize)];

/// The first one selects everything. The others skip lines, and soon have too many series.
static FILTERS: LazyLock<[(Arc<Filter>, usize); 3]> = LazyLock::new(|| {
    let matcher = |label: &str, op, value: &str| Matcher {
        label: label.to_owned(),
        op,
        value: value.to_owned(),
    };
    let filter = |selectors| {
        let labels = ["a", "exported_pod", "le"].map(str::to_owned).into();
        Arc::new(
            Filter::new(&Selection {
                selectors,
                labels,
                sums_if_too_many: false,
            })
            .expect("valid"),
        )
    };
    let by_name = matcher(NAME_LABEL, MatchOp::Matches, "x(_.*)?");
    let by_bound = matcher("le", MatchOp::NotEqual, "1");
    let by_label = matcher("a", MatchOp::NotMatches, "b+");
    [
        (filter(vec![vec![]]), Selection::MAX_SERIES),
        (filter(vec![vec![by_name.clone(), by_bound]]), 2),
        (
            filter(vec![vec![by_name.clone(), by_label], vec![by_name]]),
            8,
        ),
    ]
});

/// Reads an answer. The result must not depend on its chunks, and must agree with reading it line by line.
pub fn exposition(data: &[u8]) {
    let size = 1 + data.iter().map(|byte| usize::from(*byte)).sum::<usize>() % 23;
    // NaN equals itself only as text.
    let in_chunks = |size| format!("{:?}", read(&FILTERS[1..], data, size));
    assert_eq!(in_chunks(size), in_chunks(usize::MAX));

    let samples = entries(data).filter_map(|entry| match entry {
        Ok(Entry::Type { .. }) => None,
        Ok(Entry::Sample(sample)) => Some(Ok((sample.name, sample.labels))),
        Err(error) => Some(Err(error)),
    });
    let samples = samples.collect::<Result<std::collections::BTreeSet<_>, _>>();
    let all = read(&FILTERS[..1], data, size);
    assert_eq!(all.as_ref().err(), samples.as_ref().err());
    if let (Ok([Ok(selected)]), Ok(samples)) = (all.as_deref(), samples) {
        assert_eq!(selected.series.len(), samples.len());
        assert_eq!(selected.values.len(), samples.len());
        assert!(selected.series.is_sorted());
        let mut kept = selected.series.iter().flat_map(|series| &series.labels);
        assert!(kept.all(|value| value.len() <= Selection::MAX_TEXT));
    }
}

/// Parses a query. If it is valid, an agent must accept its selection, and each evaluation must give the same.
pub fn promql(data: &[u8]) {
    // A counter is reset, series come and go, and a histogram is not monotonic.
    const ANSWERS: [&str; 3] = [
        "x{a=\"b\"} 5\nx{a=\"c\"} NaN\ny 0\nh_bucket{le=\"1\"} 1\nh_bucket{le=\"+Inf\"} 2\n",
        "x{a=\"b\"} 2\ny +Inf\n",
        "x{a=\"b\"} 1e308\nx{a=\"c\"} -1\ny 3\nh_bucket{le=\"1\"} 9\nh_bucket{le=\"z\"} 1\nh_bucket{le=\"+Inf\"} 4\n",
    ];
    let Ok(text) = std::str::from_utf8(data) else {
        return;
    };
    let query = match Query::parse(text) {
        Ok(query) => query,
        Err(error) => return assert!(!error.to_string().is_empty()),
    };
    let filter = Filter::new(query.selection()).expect("an agent accepts the selection");
    let filters = [(Arc::new(filter), Selection::MAX_SERIES)];
    let scrapes = (0..).zip(ANSWERS).map(|(second, answer)| {
        let mut results = read(&filters, answer.as_bytes(), usize::MAX).expect("valid");
        let selected = results.remove(0).expect("few series");
        Scrape {
            at_ms: 1_000 * second,
            series: selected.series.into(),
            values: selected.values.into(),
        }
    });
    let scrapes: Vec<_> = scrapes.collect();
    let pods = [("p", 3), ("q", 2), ("r", 0)].map(|(name, count)| PodScrapes {
        name,
        namespace: "n",
        scrapes: &scrapes[..count],
    });
    let evaluate = |mut steps| query.evaluate(&pods, &mut steps);
    let result = evaluate(1_000_000);
    assert_eq!(format!("{result:?}"), format!("{:?}", evaluate(1_000_000)));
    if let Ok(elements) = &result {
        assert!(!query.is_single() || elements.len() <= 1, "{elements:?}");
    }
    // Too few steps give an error, never another result.
    if let hurried @ Ok(_) = evaluate(20) {
        assert_eq!(format!("{hurried:?}"), format!("{result:?}"));
    }
}

fn read(
    filters: &Filters,
    text: &[u8],
    size: usize,
) -> Result<Vec<Result<Selected, TooManySeries>>, TextError> {
    let mut reader = Reader::new(filters.to_vec());
    text.chunks(size).try_for_each(|chunk| reader.feed(chunk))?;
    reader.finish()
}
