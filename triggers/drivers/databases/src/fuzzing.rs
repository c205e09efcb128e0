//! Decoders that a fuzzer cannot reach through a trigger's own server.

/// Decodes a message of a DNS server, without the length that precedes it over TCP.
pub fn dns_answer(message: &[u8]) {
    drop(neap_connect::dns::Answer::decode(message));
}
