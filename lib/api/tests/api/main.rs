//! Tests of the custom resources, and of the chart that installs them.
#![allow(clippy::unwrap_used, clippy::expect_used)] // clippy does not treat helper functions as tests

mod chart;
mod chart_rights;
mod keda_admission;
mod published_crds;
mod rendered;
mod schema;
