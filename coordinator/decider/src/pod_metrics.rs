//! Readings of `pod-metric` triggers.
