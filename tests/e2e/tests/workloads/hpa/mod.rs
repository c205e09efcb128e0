//! Plain HPAs, with the real HPA controller and metrics-server. Each module with tests is a part of `tests/run hpa`.

mod adopted;
mod app;
mod companions;
mod outages;
mod served;
mod speed;
mod standby;
