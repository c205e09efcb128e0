//! Queues with a goal for the wait, in a closed loop with their workers.

mod brakes;
mod faults;
mod limits;
mod model;
mod properties;
mod scaling;
mod statistics;
