//! Output of resizes as tables or JSON.

use std::io::{self, Write};
use std::time::Duration;

use neap_size::Resource;
use serde_json::{Value, json};

use super::{SizeEvent, SizeOutcome};
use crate::duration;
use crate::period::Period;
use crate::table::Table;

/// Only the last events are listed, because little happens on the first day.
const MAX_LISTED_EVENTS: usize = 20;

pub(crate) fn text(outcome: &SizeOutcome, period: Period, out: &mut dyn Write) -> io::Result<()> {
    let mut table = Table::new();
    table.row(["", "with resizing", "without"]);
    table.row(["resizes", &outcome.resizes.to_string(), "0"]);
    for (resource, name) in [
        (Resource::Cpu, "reserved CPU-seconds"),
        (Resource::Memory, "reserved GiB-seconds"),
    ] {
        let (Some(with), Some(without)) = (
            outcome.with_resizing[resource],
            outcome.without_resizing[resource],
        ) else {
            continue;
        };
        let reserved = [with, without].map(|one| format!("{:.0}", one.reserved_seconds));
        let short = [with, without].map(|one| {
            duration::format(Duration::from_secs(
                one.under_provisioned_seconds.round() as u64
            ))
        });
        table.row([name, &reserved[0], &reserved[1]]);
        table.row(["  time with more usage than requests", &short[0], &short[1]]);
    }
    writeln!(out)?;
    table.write(out)?;

    let skipped = outcome.events.len().saturating_sub(MAX_LISTED_EVENTS);
    let mut table = Table::new();
    table.row(["TIME", "VERDICT", "DETAILS"]);
    for event in &outcome.events[skipped..] {
        let verdict = match event.pods {
            0 => event.reason.to_string(),
            pods => format!("{pods} resized"),
        };
        table.row([period.time(event.at), verdict, event.message.clone()]);
    }
    writeln!(out)?;
    table.write(out)?;
    if skipped > 0 {
        writeln!(out, "-o json also lists the {skipped} before these")?;
    }
    Ok(())
}

pub(crate) fn json(outcome: &SizeOutcome, period: Period) -> Value {
    let event = |event: &SizeEvent| {
        json!({
            "time": period.machine_time(event.at),
            "resizedPods": event.pods,
            "reason": event.reason.to_string(),
            "message": event.message,
        })
    };
    let mut value = json!(outcome);
    value["events"] = outcome.events.iter().map(event).collect();
    value
}
