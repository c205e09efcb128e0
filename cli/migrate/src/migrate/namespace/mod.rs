//! `neap migrate namespace`: checks and prints the steps that move one namespace from a running KEDA to Neap, or back.

mod obstacles;
mod operator;
mod steps;

#[cfg(test)]
mod api_test;

pub(super) use steps::{require, to_keda, to_neap};
