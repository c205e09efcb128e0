//! Open-loop load generator: connects at a fixed rate, independent of how fast the server answers.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use jiff::Timestamp;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::task::JoinSet;

/// Parameters of a load run.
#[derive(Debug, Clone, Copy)]
pub struct Load {
    /// Address to connect to.
    pub to: SocketAddr,
    /// Connections per second.
    pub rate: f64,
    /// Duration of the run.
    pub time: Duration,
}

/// Result of a load run.
#[derive(Debug, Clone)]
pub struct LoadReport {
    /// Time of the first connection.
    pub began: Timestamp,
    /// Number of answered requests.
    pub answered: u64,
    /// Number of requests that were refused, reset, or not answered within 60 s.
    pub failed: u64,
    /// Error of the first failed request, with its time.
    pub first_failure: Option<String>,
    /// Number of requests in flight, sampled every 50 ms.
    pub outstanding: Vec<(Timestamp, u64)>,
}

impl LoadReport {
    /// Returns the first time at which the mean number of waiting requests over `window` exceeds `limit`. Waiting
    /// requests are those in flight, less the `in_service` that the server is processing.
    #[must_use]
    pub fn crossing(&self, window: Duration, in_service: f64, limit: f64) -> Option<Timestamp> {
        self.outstanding
            .iter()
            .enumerate()
            .find_map(|(end, (now, _))| {
                let from = *now - window;
                // No requests were in flight before the start: missing samples count as zero.
                let samples = window.as_millis() as f64 / 50.0;
                let sum: f64 = self.outstanding[..=end]
                    .iter()
                    .filter(|(at, _)| *at > from)
                    .map(|(_, n)| (*n as f64 - in_service).max(0.0))
                    .sum();
                (sum / samples > limit).then_some(*now)
            })
    }
}

/// Runs `load`, and waits for all requests that are still in flight.
pub async fn drive(load: Load) -> LoadReport {
    let in_flight = Arc::new(AtomicU64::new(0));
    let answered = Arc::new(AtomicU64::new(0));
    let failed = Arc::new(AtomicU64::new(0));
    let first_failure = Arc::new(OnceLock::new());
    let mut outstanding = Vec::new();
    let mut requests = JoinSet::new();
    let began = Timestamp::now();
    let start = tokio::time::Instant::now();
    let mut sample = tokio::time::interval(Duration::from_millis(50));
    let mut next = start;
    let step = Duration::from_secs_f64(1.0 / load.rate);
    while start.elapsed() < load.time {
        tokio::select! {
            _ = sample.tick() => outstanding.push((Timestamp::now(), in_flight.load(Ordering::Relaxed))),
            () = tokio::time::sleep_until(next) => {
                next += step;
                in_flight.fetch_add(1, Ordering::Relaxed);
                let (in_flight, answered, failed) = (in_flight.clone(), answered.clone(), failed.clone());
                let first_failure = first_failure.clone();
                requests.spawn(async move {
                    let failure = match tokio::time::timeout(Duration::from_secs(60), send_request(load.to)).await {
                        Ok(Ok(())) => None,
                        Ok(Err(error)) => Some(error.to_string()),
                        Err(_) => Some("not answered within 60 s".to_owned()),
                    };
                    match failure {
                        None => {
                            answered.fetch_add(1, Ordering::Relaxed);
                        }
                        Some(failure) => {
                            failed.fetch_add(1, Ordering::Relaxed);
                            let after = start.elapsed().as_secs_f64();
                            // Only the first failure is kept.
                            let _ = first_failure.set(format!("{failure} ({after:.1} s after the start)"));
                        }
                    }
                    in_flight.fetch_sub(1, Ordering::Relaxed);
                });
            }
            Some(_) = requests.join_next() => {}
        }
    }
    while requests.join_next().await.is_some() {}
    LoadReport {
        began,
        answered: answered.load(Ordering::Relaxed),
        failed: failed.load(Ordering::Relaxed),
        first_failure: first_failure.get().cloned(),
        outstanding,
    }
}

/// Sends one request on a connection of its own, and reads the answer.
///
/// # Errors
/// The connection fails, or is closed without an answer.
pub async fn send_request(to: SocketAddr) -> std::io::Result<()> {
    let mut stream = TcpStream::connect(to).await?;
    stream.write_all(b"GET / HTTP/1.0\r\n\r\n").await?;
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer).await?;
    if answer.is_empty() {
        return Err(std::io::ErrorKind::UnexpectedEof.into());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report(counts: &[u64]) -> LoadReport {
        let began = Timestamp::UNIX_EPOCH;
        let outstanding = counts
            .iter()
            .enumerate()
            .map(|(i, n)| (began + Duration::from_millis(50 * (i as u64 + 1)), *n))
            .collect();
        LoadReport {
            began,
            answered: 0,
            failed: 0,
            first_failure: None,
            outstanding,
        }
    }

    #[test]
    fn crossing_is_where_the_windowed_mean_exceeds_the_limit() {
        // Two samples make a 100 ms window; one request is in service.
        let load = report(&[1, 3, 3, 5]);
        let at = load
            .crossing(Duration::from_millis(100), 1.0, 1.5)
            .map(|t| t.as_millisecond());
        assert_eq!(at, Some(150));
        assert_eq!(load.crossing(Duration::from_millis(100), 1.0, 3.5), None);
    }
}
