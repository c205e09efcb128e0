//! Runs the fuzz targets of triggers on their corpus and on variants of it, without a fuzzer.

#[path = "../../../../tests/fuzz/src/corpus.rs"]
mod corpus;
#[path = "../../../../tests/fuzz/src/triggers.rs"]
#[allow(unreachable_pub, reason = "public for the fuzz targets")]
mod targets;

#[test]
fn trigger_metadata_of_the_corpus_and_variants_passes() {
    corpus::run("trigger_metadata", targets::metadata);
}

#[test]
fn responses_of_the_corpus_and_variants_pass() {
    corpus::run("response", targets::response);
}
