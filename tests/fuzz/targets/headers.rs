//! Fuzzes the headers of HTTP requests and responses.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| neap_interceptor::fuzzing::headers(data));
