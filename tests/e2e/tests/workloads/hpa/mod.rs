//! Plain HPAs, with the real HPA controller and metrics-server. Each module with tests is a part of `tests/run hpa`,
//! except for `rollouts`, which has a suite of its own.

mod adopted;
mod app;
mod companions;
mod outages;
mod rollouts;
mod served;
mod speed;
mod standby;
mod twin;
