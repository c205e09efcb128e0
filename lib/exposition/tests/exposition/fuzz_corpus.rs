//! Runs the fuzz targets of pod metrics on their corpus and on variants of it, without a fuzzer.

#[path = "../../../../tests/fuzz/src/corpus.rs"]
mod corpus;
#[path = "../../../../tests/fuzz/src/pod_metrics.rs"]
#[allow(unreachable_pub, reason = "public for the fuzz targets")]
mod targets;

#[test]
fn answers_of_the_corpus_and_variants_pass() {
    corpus::run("exposition", targets::exposition);
}

#[test]
fn queries_of_the_corpus_and_variants_pass() {
    corpus::run("promql", targets::promql);
}
