//! Draws the chart of a simulation as SVG, with the load above the replicas.

mod axis;
mod plot;
mod svg;

pub use plot::{Run, draw};
