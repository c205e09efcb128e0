//! Recommendations and VerticalPodAutoscalers, with real kubelets. `tests/run size` prepares the beds.

mod app;
mod horizontal;
mod nodes;
mod old;
mod outages;
mod real_vpa;
mod recommended;
mod refused;
mod resized;
