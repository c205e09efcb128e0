//! Many agents in one process. Each uses the agent's own stream code and its own token, with a fake sampler.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use neap_agent::metrics::Metrics;
use neap_agent::sampler::Mailbox;
use neap_agent::session::Sessions;
use neap_proto::node::Capabilities;
use neap_units::clock::{BootClock, SystemClock};
use rustix::buffer::spare_capacity;
use rustix::event::{Timespec, epoll};
use tokio_util::sync::CancellationToken;

use super::agent::{Feed, config, hello};
use super::names::monotonic;

/// Interval of messages when nothing changes.
const HEARTBEAT: Duration = Duration::from_secs(1);
/// Number of groups into which the agents are divided. Each group sends at a different time within the interval.
const TICKS: usize = 100;

/// The fake sampler of one agent.
pub trait Sampler {
    /// Returns the connection to the agent's streams.
    fn feed(&self) -> &Feed;

    /// Handles the requests of the streams. Also called after [`Mailbox::wake`].
    fn handle_requests(&mut self);

    /// Reads and sends what is due. Called once a second.
    fn send_samples(&mut self);
}

/// Runs all samplers in one thread, unlike real agents, until `stop` is cancelled.
///
/// # Errors
/// epoll(7) fails.
pub fn sample(mut samplers: Vec<impl Sampler>, stop: &CancellationToken) -> Result<()> {
    let epoll = epoll::create(epoll::CreateFlags::CLOEXEC)?;
    for (at, sampler) in samplers.iter().enumerate() {
        let data = epoll::EventData::new_u64(u64::try_from(at)?);
        let mailbox = sampler.feed().mailbox();
        epoll::add(&epoll, mailbox, data, epoll::EventFlags::IN)?;
    }
    let tick = HEARTBEAT / u32::try_from(TICKS)?;
    let (mut slot, mut due) = (0, monotonic());
    let mut events = Vec::with_capacity(256);
    while !stop.is_cancelled() {
        let left = Duration::from_nanos(due.saturating_sub(monotonic()));
        let left = Timespec::try_from(left)?;
        epoll::wait(&epoll, spare_capacity(&mut events), Some(&left))?;
        for event in events.drain(..) {
            let at = usize::try_from(event.data.u64())?;
            if let Some(sampler) = samplers.get_mut(at) {
                sampler.handle_requests();
            }
        }
        if monotonic() >= due {
            due += u64::try_from(tick.as_nanos())?;
            slot = (slot + 1) % TICKS;
            let group = samplers.iter_mut().skip(slot).step_by(TICKS);
            group.for_each(Sampler::send_samples);
        }
    }
    Ok(())
}

/// Connects the agent of node `index` to the coordinator `ordinal` first. Its CA and token are in `root`. The streams end
/// when `stop` is cancelled.
pub fn connect(
    root: &Path,
    index: usize,
    ordinal: u8,
    mailbox: Arc<Mailbox>,
    metrics: Arc<Metrics>,
    stop: CancellationToken,
) {
    let started = SystemClock.boottime().as_nanos();
    let capabilities = Capabilities {
        sockets: true,
        scrapes: true,
        ..Capabilities::default()
    };
    let sessions = Sessions::new(
        Arc::new(config(root, index, ordinal)),
        hello(index, started, capabilities),
        mailbox,
        metrics,
    );
    tokio::spawn(sessions.run(stop));
}
