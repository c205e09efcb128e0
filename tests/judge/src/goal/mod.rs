//! A goal for the latency serves no fewer requests than the manifest alone, beyond its own allowance.

mod script;
mod side;

use std::process::ExitCode;

use anyhow::Result;

use script::{LENGTH, Script};
use side::Side;

/// Runs a world for each seed, with the goal and without it.
pub(crate) fn run(seeds: impl Iterator<Item = u64>, is_traced: bool) -> Result<ExitCode> {
    let (mut worlds, mut harmed, mut saving, mut worst) = (0, 0, 0, 0.0_f64);
    for seed in seeds {
        let script = Script::generate(seed);
        if is_traced {
            println!("{script}");
        }
        let (mut goal, mut plain) = (Side::new(&script, true)?, Side::new(&script, false)?);
        for now in 0..LENGTH {
            goal.pass_second(now)?;
            plain.pass_second(now)?;
            if is_traced && now % 60 == 0 {
                println!("{now:>5} s  manifest: {plain}  goal: {goal}");
            }
        }
        let [with, without] = [&goal, &plain].map(Side::lost_shares);
        let harm = (with[0] - without[0]).max(with[1] - without[1]);
        if harm > script.goal.allowed_share() {
            println!(
                "seed {seed}: {with:.4?} of requests and streams are lost, and {without:.4?} without the goal"
            );
            harmed += 1;
        }
        worlds += 1;
        saving += u32::from(goal.pod_seconds < plain.pod_seconds);
        worst = worst.max(harm);
    }
    println!("figure judge_goal_worlds {worlds} worlds");
    println!("figure judge_goal_saving {saving} worlds");
    println!("figure judge_goal_lost_worst {:.2} %", worst * 100.0);
    println!("figure judge_goal_harmed {harmed} worlds");
    // A goal that never saves a pod would pass too.
    let is_idle = worlds >= 10 && saving == 0;
    Ok(ExitCode::from(u8::from(harmed > 0 || is_idle)))
}
