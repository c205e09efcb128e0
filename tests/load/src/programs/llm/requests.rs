//! The requests of a trace, and a client that sends them to the fake LLM server.

use std::fs::File;
use std::io::BufReader;
use std::net::SocketAddr;
use std::ops::Range;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use neap_e2e::LAST_EVENT;
use neap_simulator::load::parse_csv;
use neap_units::MilliValue;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, sleep_until, timeout};

/// A trace has only arrivals. The lengths of the answers are made up, with an exponential distribution.
const MEAN_TOKENS: f64 = 200.0;
const MAX_TOKENS: f64 = 1_000.0;
const PROMPT_TOKENS: u32 = 1_000;
/// A Service sends connections to a pod for a moment after its end. They are tried again, as a gateway would.
const CONNECT_ATTEMPTS: usize = 10;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
const CONNECT_PAUSE: Duration = Duration::from_millis(100);
/// No request waits and runs that long, unless its pod vanished without closing the connection.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Debug, Clone, Copy)]
pub(crate) struct Request {
    /// Time since the start of the load.
    pub(crate) at: Duration,
    pub(crate) tokens: u32,
}

#[derive(Debug)]
pub(crate) struct Outcome {
    /// Time until a pod began to work on the request, if one did.
    pub(crate) wait: Option<Duration>,
    /// When the answer broke off, since the start of the load.
    pub(crate) cut_off_at: Option<Duration>,
}

/// Returns the requests in these seconds of a CSV file, whose column `arrivals` has a row for each second.
pub(crate) fn read(path: &str, seconds: Range<usize>) -> Result<Vec<Request>> {
    let file = File::open(path).with_context(|| format!("opening {path}"))?;
    let columns = parse_csv(path, BufReader::new(file))?.columns;
    let column = columns.iter().find(|column| column.name == "arrivals");
    let series = &column
        .with_context(|| format!("{path} has no column arrivals"))?
        .series;
    let rows = series.points().len();
    ensure!(
        series.end().since(series.start()) == Duration::from_secs(rows as u64),
        "{path} must have one row for each second"
    );
    let points = series.points().get(seconds.clone());
    let points =
        points.with_context(|| format!("{path} has {rows} seconds; needed are {seconds:?}"))?;
    let mut requests = Vec::new();
    for (second, point) in points.iter().enumerate() {
        let count = point.value.map(MilliValue::as_f64);
        let count =
            count.with_context(|| format!("{path} lacks a value in the seconds {seconds:?}"))?;
        for index in 0..count.round() as u32 {
            requests.push(Request {
                at: Duration::from_secs_f64(second as f64 + f64::from(index) / count),
                tokens: tokens(requests.len()),
            });
        }
    }
    ensure!(
        !requests.is_empty(),
        "{path} has no arrivals in the seconds {seconds:?}"
    );
    Ok(requests)
}

/// Multiples of the golden ratio fill the quantiles evenly, and are the same in each run.
fn tokens(number: usize) -> u32 {
    let quantile = (number as f64 * 0.618_033_988_75).fract();
    (-MEAN_TOKENS * (1.0 - quantile).ln()).clamp(1.0, MAX_TOKENS) as u32
}

/// Sends a request at its time after `began`, on a connection of its own.
pub(crate) async fn send(to: SocketAddr, began: Instant, request: Request) -> Result<Outcome> {
    let due = began + request.at;
    sleep_until(due).await;
    let mut stream = connect(to).await?;
    let (mut wait, mut answer) = (None, Vec::new());
    let exchange = async {
        let line = format!(
            "GET /generate/{PROMPT_TOKENS}/{} HTTP/1.0\r\n\r\n",
            request.tokens
        );
        stream.write_all(line.as_bytes()).await?;
        if stream.read_buf(&mut answer).await? > 0 {
            wait = Some(due.elapsed());
        }
        stream.read_to_end(&mut answer).await
    };
    // However the exchange ends, the answer shows whether it is whole.
    let is_late = timeout(ANSWER_TIMEOUT, exchange).await.is_err();
    if is_late {
        // It would otherwise be missing from the longest waits.
        wait.get_or_insert(ANSWER_TIMEOUT);
        eprintln!(
            "the request at {:.1?} had no end within {ANSWER_TIMEOUT:?}",
            request.at
        );
    }
    let is_cut_off = !is_late && !answer.ends_with(LAST_EVENT.as_bytes());
    Ok(Outcome {
        wait,
        cut_off_at: is_cut_off.then(|| began.elapsed()),
    })
}

pub(crate) async fn connect(to: SocketAddr) -> Result<TcpStream> {
    for _ in 1..CONNECT_ATTEMPTS {
        if let Ok(Ok(stream)) = timeout(CONNECT_TIMEOUT, TcpStream::connect(to)).await {
            return Ok(stream);
        }
        sleep(CONNECT_PAUSE).await;
    }
    let last = TcpStream::connect(to).await;
    last.with_context(|| format!("connecting to {to}, {CONNECT_ATTEMPTS} times"))
}

#[cfg(test)]
mod tests {
    use neap_e2e::FakeLlm;
    use tokio::net::TcpListener;

    use super::*;

    const REQUEST: Request = Request {
        at: Duration::ZERO,
        tokens: 20,
    };

    #[test]
    fn arrivals_are_spread_over_their_second() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "time,arrivals\n0,9\n1,2\n2,0\n3,1\n").unwrap();
        let path = file.path().to_str().unwrap();
        let requests = read(path, 1..4).unwrap();
        let times: Vec<u128> = requests.iter().map(|one| one.at.as_millis()).collect();
        assert_eq!(times, [0, 500, 2_000]);
        let error = read(path, 1..5).unwrap_err().to_string();
        assert!(error.ends_with("has 4 seconds; needed are 1..5"), "{error}");
    }

    #[tokio::test]
    async fn of_two_requests_for_one_slot_one_waits_for_the_other() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let to = listener.local_addr().unwrap();
        tokio::spawn(FakeLlm::new(1, Duration::from_millis(5)).serve(listener));
        let began = Instant::now();
        let both = tokio::try_join!(send(to, began, REQUEST), send(to, began, REQUEST));
        let (first, second) = both.unwrap();
        assert_eq!((first.cut_off_at, second.cut_off_at), (None, None));
        assert!(first.wait.max(second.wait) >= Some(Duration::from_millis(100)));
    }

    #[tokio::test]
    async fn an_answer_without_its_last_event_is_cut_off() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let to = listener.local_addr().unwrap();
        tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await?;
            stream
                .write_all(b"HTTP/1.1 200 OK\r\n\r\ndata: tokens\n\n")
                .await
        });
        let outcome = send(to, Instant::now(), REQUEST).await.unwrap();
        assert!(outcome.cut_off_at.is_some());
    }
}
