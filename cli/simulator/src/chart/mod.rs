//! Draws the chart of a simulation as SVG, with the load and the waits above the replicas.
//! `neap ui` draws with the same axes and lines, through [`Panel`].

mod axis;
mod frame;
mod panel;
mod plot;
mod svg;

pub use panel::{Panel, Step, Tick};
pub use plot::{Run, draw};
