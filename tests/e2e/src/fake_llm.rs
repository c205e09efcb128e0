//! A fake LLM server with vLLM's metrics. It has slots and a queue, and computes nothing.
//!
//! | GET | answer |
//! |---|---|
//! | `/generate/PROMPT/OUTPUT` | for these numbers of tokens: the head once a slot is free, then events up to [`LAST_EVENT`] |
//! | `/metrics` | the metrics |
//! | `/gauge/NAME/VALUE` | sets `fake_gauge{name="NAME"}` |
//! | `/rate/NAME/VALUE` | sets by how much `fake_events_total{name="NAME"}` grows per second |
//! | `/health` | nothing |

use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep};

/// Ends each answer that was not cut off.
pub const LAST_EVENT: &str = "data: [DONE]\n\n";
const MODEL: &str = r#"engine="0",model_name="fake""#;
/// A prompt is read so many times faster than an answer is written.
const PROMPT_SPEEDUP: u32 = 200;
const TOKENS_PER_EVENT: u32 = 10;
/// Upper bounds of the histogram of waits, in seconds.
const BUCKETS: [f64; 7] = [0.3, 1.0, 2.5, 5.0, 10.0, 30.0, f64::INFINITY];
const MAX_HEAD: usize = 8_192;

/// The server.
pub struct FakeLlm {
    slots: usize,
    per_token: Duration,
    free_slots: Semaphore,
    /// Requests that wait or run.
    requests: AtomicUsize,
    counts: Mutex<Counts>,
}

#[derive(Default)]
struct Counts {
    finished: u64,
    waits: [u64; BUCKETS.len()],
    waited: Duration,
    gauges: BTreeMap<String, f64>,
    counters: BTreeMap<String, Counter>,
}

/// A counter that grows steadily from `base`.
struct Counter {
    base: f64,
    since: Instant,
    per_second: f64,
}

impl Counter {
    fn value(&self) -> f64 {
        self.base + self.per_second * self.since.elapsed().as_secs_f64()
    }
}

impl FakeLlm {
    /// Creates a server that writes `slots` answers at a time.
    #[must_use]
    pub fn new(slots: u16, per_token: Duration) -> Self {
        Self {
            slots: slots.into(),
            per_token,
            free_slots: Semaphore::new(slots.into()),
            requests: AtomicUsize::new(0),
            counts: Mutex::default(),
        }
    }

    /// Answers requests until the process ends.
    ///
    /// # Errors
    /// A connection cannot be accepted.
    pub async fn serve(self, listener: TcpListener) -> io::Result<()> {
        let server = Arc::new(self);
        loop {
            let (stream, _) = listener.accept().await?;
            let server = server.clone();
            tokio::spawn(async move { server.answer(stream).await });
        }
    }

    // No change under this lock can panic halfway.
    fn counts(&self) -> MutexGuard<'_, Counts> {
        self.counts.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn answer(&self, mut stream: TcpStream) -> io::Result<()> {
        stream.set_nodelay(true)?;
        let mut head = Vec::with_capacity(1_024);
        while head.len() < MAX_HEAD && stream.read_buf(&mut head).await? > 0 {
            if !head.ends_with(b"\r\n\r\n") {
                continue;
            }
            let text = String::from_utf8_lossy(&head);
            let path = text.split([' ', '?']).nth(1).unwrap_or_default();
            let parts: Vec<&str> = path.split('/').skip(1).collect();
            if let ["generate", prompt, output] = parts[..]
                && let (Ok(prompt), Ok(output)) = (prompt.parse(), output.parse())
            {
                self.requests.fetch_add(1, Ordering::Relaxed);
                let result = self.generate(&mut stream, prompt, output).await;
                self.requests.fetch_sub(1, Ordering::Relaxed);
                return result;
            }
            let (status, body) = match self.answer_at_once(&parts) {
                Some(body) => ("200 OK", body),
                None => ("404 Not Found", format!("the fake has no {path}\n")),
            };
            let response = format!(
                "HTTP/1.1 {status}\r\ncontent-type: text/plain; version=0.0.4\r\ncontent-length: {}\r\n\r\n{body}",
                body.len()
            );
            stream.write_all(response.as_bytes()).await?;
            if text.contains("HTTP/1.0") || text.to_lowercase().contains("connection: close") {
                break;
            }
            head.clear();
        }
        Ok(())
    }

    fn answer_at_once(&self, path: &[&str]) -> Option<String> {
        match *path {
            ["metrics"] => return Some(self.metrics()),
            ["health"] => {}
            ["gauge", name, value] => {
                let value = value.parse().ok()?;
                self.counts().gauges.insert(name.to_owned(), value);
            }
            ["rate", name, value] => {
                let counters = &mut self.counts().counters;
                let counter = Counter {
                    base: counters.get(name).map_or(0.0, Counter::value),
                    since: Instant::now(),
                    per_second: value.parse().ok()?,
                };
                counters.insert(name.to_owned(), counter);
            }
            _ => return None,
        }
        Some(String::new())
    }

    /// A client that has left frees its slot with the next events.
    async fn generate(&self, stream: &mut TcpStream, prompt: u32, output: u32) -> io::Result<()> {
        let arrived = Instant::now();
        let _slot = self.free_slots.acquire().await.map_err(io::Error::other)?;
        self.record_wait(arrived.elapsed());
        let head =
            b"HTTP/1.1 200 OK\r\ncontent-type: text/event-stream\r\nconnection: close\r\n\r\n";
        stream.write_all(head).await?;
        sleep(self.per_token * prompt / PROMPT_SPEEDUP).await;
        for written in (0..output).step_by(TOKENS_PER_EVENT as usize) {
            sleep(self.per_token * TOKENS_PER_EVENT.min(output - written)).await;
            stream.write_all(b"data: tokens\n\n").await?;
        }
        stream.write_all(LAST_EVENT.as_bytes()).await?;
        self.counts().finished += 1;
        Ok(())
    }

    fn record_wait(&self, wait: Duration) {
        let mut counts = self.counts();
        counts.waited += wait;
        for (count, bound) in counts.waits.iter_mut().zip(BUCKETS) {
            *count += u64::from(wait.as_secs_f64() <= bound);
        }
    }

    fn metrics(&self) -> String {
        let requests = self.requests.load(Ordering::Relaxed);
        let running = requests.min(self.slots);
        let counts = self.counts();
        let waits = "vllm:request_queue_time_seconds";
        let [.., started] = counts.waits;
        let mut lines = vec![
            "# TYPE vllm:num_requests_running gauge".to_owned(),
            format!("vllm:num_requests_running{{{MODEL}}} {running}"),
            "# TYPE vllm:num_requests_waiting gauge".to_owned(),
            format!(
                "vllm:num_requests_waiting{{{MODEL}}} {}",
                requests - running
            ),
            "# TYPE vllm:request_success_total counter".to_owned(),
            format!(
                "vllm:request_success_total{{{MODEL},finished_reason=\"stop\"}} {}",
                counts.finished
            ),
            format!("# TYPE {waits} histogram"),
        ];
        for (count, bound) in counts.waits.iter().zip(BUCKETS) {
            let bound = format!("{bound:?}").replace("inf", "+Inf");
            lines.push(format!("{waits}_bucket{{{MODEL},le=\"{bound}\"}} {count}"));
        }
        let waited = counts.waited.as_secs_f64();
        lines.push(format!("{waits}_sum{{{MODEL}}} {waited}"));
        lines.push(format!("{waits}_count{{{MODEL}}} {started}"));
        lines.push("# TYPE fake_gauge gauge".to_owned());
        for (name, value) in &counts.gauges {
            lines.push(format!("fake_gauge{{name=\"{name}\"}} {value}"));
        }
        lines.push("# TYPE fake_events_total counter".to_owned());
        for (name, counter) in &counts.counters {
            let value = counter.value();
            lines.push(format!("fake_events_total{{name=\"{name}\"}} {value}"));
        }
        lines.join("\n") + "\n"
    }
}
