//! Reads one answer of a pod, in short turns.

use std::collections::VecDeque;
use std::fmt::Display;
use std::os::fd::OwnedFd;
use std::time::Duration;

use neap_exposition::{Reader, Series};
use neap_proto::node::ScrapedSeries;
use neap_units::clock::{BootClock, BootTime, SystemClock};
use prost::Message;
use rustix::io::Errno;

use super::response::Response;
use super::tenant::{Compiled, Tenant};
use crate::scrape::messages::{
    Answer, MAX_ANSWER, MAX_SELECTED, Problem, Reason, Request, Selected,
};

/// Maximum number of bytes per read.
const READ: usize = 32 * 1024;
/// Bytes that are parsed between two readings of the clock. With large filters, a slice ends with its first line,
/// because even a short one can take long.
const SLICE: usize = 4 * 1024;
/// Memory above which the filters of a job are large, bytes.
const LARGE_FILTERS: usize = 32 * 1024;

pub(super) struct Job {
    pub(super) namespace: String,
    pub(super) socket: OwnedFd,
    pub(super) deadline: BootTime,
    /// CPU time so far.
    pub(super) cpu: Duration,
    /// It can go on without waiting.
    pub(super) is_ready: bool,
    answer: Answer,
    /// `None` once it has ended.
    progress: Option<Progress>,
}

#[derive(Default)]
struct Progress {
    /// Selections that are not yet in `filters`.
    selections: VecDeque<Vec<u8>>,
    filters: Vec<Compiled>,
    response: Response,
    /// `None` until all filters are compiled.
    reader: Option<Reader>,
    has_large_filters: bool,
    /// Bytes that were read in a turn that ended before they were parsed.
    unparsed: Vec<u8>,
}

impl Job {
    pub(super) fn new(request: Request, socket: OwnedFd) -> Self {
        Self {
            namespace: request.namespace,
            socket,
            deadline: BootTime::from_nanos(request.deadline_ns),
            cpu: Duration::ZERO,
            is_ready: false,
            answer: Answer {
                token: request.token,
                ..Answer::default()
            },
            progress: Some(Progress {
                selections: request.selections.into(),
                ..Progress::default()
            }),
        }
    }

    /// Time for which the job can wait for its socket.
    pub(super) fn max_wait(&self, now: BootTime) -> Duration {
        if self.is_ready {
            Duration::ZERO
        } else {
            self.deadline.since(now)
        }
    }

    /// Memory without that of the filters, bytes.
    pub(super) fn memory(&self) -> usize {
        self.progress.as_ref().map_or(0, |progress| {
            progress.selections.iter().map(Vec::len).sum::<usize>()
                + progress.reader.as_ref().map_or(0, Reader::memory)
                + progress.response.memory()
                + progress.unparsed.capacity()
        })
    }

    pub(super) fn has_ended(&self) -> bool {
        self.progress.is_none()
    }

    /// Ends the job, unless it has ended.
    pub(super) fn fail(&mut self, problem: Problem) {
        if self.progress.take().is_some() {
            self.answer.problem = Some(problem);
        }
    }

    /// Works until the job ends, has to wait, or `until` has passed.
    pub(super) fn work(&mut self, tenant: &mut Tenant, until: BootTime, buffer: &mut [u8]) {
        if let Err(problem) = self.advance(tenant, until, buffer) {
            self.fail(problem);
        }
    }

    fn advance(
        &mut self,
        tenant: &mut Tenant,
        until: BootTime,
        buffer: &mut [u8],
    ) -> Result<(), Problem> {
        let Some(progress) = &mut self.progress else {
            return Ok(());
        };
        while let Some(selection) = progress.selections.pop_front() {
            progress.filters.push(tenant.filter(selection));
            if SystemClock.boottime() >= until {
                return Ok(());
            }
        }
        let reader = progress.reader.get_or_insert_with(|| {
            let valid = progress.filters.iter().flatten();
            let bytes: usize = valid.clone().map(|(filter, _)| filter.memory()).sum();
            progress.has_large_filters = bytes > LARGE_FILTERS;
            Reader::new(valid.cloned().collect())
        });
        while !progress.response.is_complete() {
            let earlier = std::mem::take(&mut progress.unparsed);
            let mut bytes = &*earlier;
            if bytes.is_empty() {
                let room = READ.min(buffer.len());
                match rustix::io::read(&self.socket, &mut buffer[..room]) {
                    Ok(0) => progress.response.close()?,
                    Ok(length) => bytes = &buffer[..length],
                    Err(Errno::AGAIN | Errno::INTR) => {
                        self.is_ready = false;
                        return Ok(());
                    }
                    Err(errno) => {
                        return Err(
                            Reason::Connection.because(format!("the connection failed: {errno}"))
                        );
                    }
                }
                if self.answer.bytes == 0 {
                    self.answer.began_ns = SystemClock.boottime().as_nanos();
                }
                self.answer.bytes += bytes.len() as u64;
            }
            while !bytes.is_empty() {
                let mut length = SLICE.min(bytes.len());
                if progress.has_large_filters
                    && let Some(end) = bytes[..length].iter().position(|byte| *byte == b'\n')
                {
                    length = end + 1;
                }
                let (slice, rest) = bytes.split_at(length);
                progress
                    .response
                    .feed(slice, |body| reader.feed(body).map_err(not_metrics))?;
                bytes = rest;
                if !progress.response.is_complete() && SystemClock.boottime() >= until {
                    progress.unparsed = rest.to_vec();
                    return Ok(());
                }
            }
        }
        self.answer.results = progress.finish()?;
        self.answer.keep_alive = progress.response.keeps_alive();
        self.progress = None;
        Ok(())
    }

    pub(super) fn into_answer(self) -> Answer {
        Answer {
            cpu_us: u64::try_from(self.cpu.as_micros()).unwrap_or(u64::MAX),
            ..self.answer
        }
    }
}

impl Progress {
    /// Returns an encoded [`Selected`] for each selection.
    fn finish(&mut self) -> Result<Vec<Vec<u8>>, Problem> {
        let results = self.reader.take().map(Reader::finish).transpose();
        let mut results = results.map_err(not_metrics)?.into_iter().flatten();
        // The rest is for the other fields and for problems.
        let mut room = MAX_ANSWER - 32 * 1024;
        let encode = |compiled: Compiled| {
            let encoded = compiled.and_then(|(_, max_series)| {
                let result = results
                    .next()
                    .ok_or_else(|| Reason::Parser.because("no result"))?;
                let result = result.map_err(|error| {
                    Reason::Limit.because(format!("{error}; allowed: {max_series}"))
                })?;
                let selected = Selected {
                    problem: None,
                    series: result.series.into_iter().map(to_wire).collect(),
                    values: result.values,
                };
                if selected.encoded_len() > room.min(MAX_SELECTED) {
                    let text =
                        "the selected series take more than 256 KiB, or those of all queries 1 MiB";
                    return Err(Reason::Limit.because(text));
                }
                room -= selected.encoded_len();
                Ok(selected.encode_to_vec())
            });
            encoded.unwrap_or_else(|mut problem| {
                problem.text = problem.text.chars().take(256).collect();
                let failed = Selected {
                    problem: Some(problem),
                    ..Selected::default()
                };
                failed.encode_to_vec()
            })
        };
        Ok(self.filters.drain(..).map(encode).collect())
    }
}

fn not_metrics(error: impl Display) -> Problem {
    Reason::Answer.because(format!("in the answer, {error}"))
}

fn to_wire(series: Series) -> ScrapedSeries {
    ScrapedSeries {
        selector: series.selector.into(),
        labels: series.labels.into_iter().map(String::from).collect(),
        name: series.name,
        other_labels: series.other_labels,
    }
}
