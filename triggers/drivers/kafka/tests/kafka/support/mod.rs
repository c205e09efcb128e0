//! Parts of the responses of fake brokers.

/// Keys of requests, each with its first and last version.
pub(crate) const VERSIONS: [[i16; 3]; 6] = [
    [2, 1, 10],
    [3, 0, 13],
    [9, 1, 9],
    [10, 0, 6],
    [17, 0, 1],
    [36, 0, 2],
];

/// Returns the body of a response to `ApiVersions`.
pub(crate) fn api_versions(code: i16, ranges: &[[i16; 3]]) -> Vec<u8> {
    let numbers = [&[code, 0, ranges.len() as i16], ranges.as_flattened()].concat();
    numbers.into_iter().flat_map(i16::to_be_bytes).collect()
}

pub(crate) fn frame(body: &[u8]) -> Vec<u8> {
    [&(body.len() as u32 + 4).to_be_bytes(), &[0; 4], body].concat()
}
