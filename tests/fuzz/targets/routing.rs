//! Fuzzes the routing of HTTP requests.
#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| neap_interceptor::fuzzing::routing(data));
