//! Digests of names and labels. Agents of different releases must agree on them, so they never change.
//!
//! They are not cryptography. A pod that finds a collision only merges its own series.

/// FNV-1a with 64 bits over a list of texts.
pub(crate) fn digest<'a>(texts: impl IntoIterator<Item = &'a str>) -> u64 {
    // UTF-8 has no such byte, so different lists give different bytes.
    const END_OF_TEXT: u8 = 0xff;
    let mix = |state: u64, byte: u8| (state ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
    texts
        .into_iter()
        .fold(0xcbf2_9ce4_8422_2325, |state, text| {
            mix(text.bytes().fold(state, mix), END_OF_TEXT)
        })
}
