//! Resizes.
