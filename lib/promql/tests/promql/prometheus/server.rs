//! A real Prometheus that holds given samples.

use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use neap_promql::Element;
use serde_json::Value;
use tempfile::TempDir;

pub(crate) struct Prometheus {
    process: Child,
    address: String,
    folder: TempDir,
}

impl Prometheus {
    pub(crate) fn start(open_metrics: &str) -> Result<Self> {
        let folder = tempfile::tempdir()?;
        fs::write(folder.path().join("samples"), open_metrics)?;
        fs::write(folder.path().join("prometheus.yml"), "")?;
        let import = Command::new("promtool")
            .args([
                "tsdb",
                "create-blocks-from",
                "openmetrics",
                "samples",
                "data",
            ])
            .current_dir(&folder)
            .output()
            .context("promtool")?;
        ensure!(import.status.success(), "promtool: {import:?}");
        let process = Command::new("prometheus")
            .args([
                "--config.file=prometheus.yml",
                "--storage.tsdb.path=data",
                "--web.listen-address=127.0.0.1:0",
            ])
            // Imported samples have no staleness markers. This hides a series that the last scrape lacked, as they do.
            .arg("--query.lookback-delta=100ms")
            .current_dir(&folder)
            .stdout(Stdio::null())
            .stderr(File::create(folder.path().join("log"))?)
            .spawn()
            .context("prometheus")?;
        let mut server = Self {
            process,
            address: String::new(),
            folder,
        };
        server.address = server.wait_for_address()?;
        Ok(server)
    }

    fn wait_for_address(&mut self) -> Result<String> {
        let mut log = String::new();
        for _ in 0..1_200 {
            log = fs::read_to_string(self.folder.path().join("log"))?;
            let listening = log.lines().find(|line| line.contains("Listening on"));
            let address = listening.and_then(|line| {
                line.split(' ')
                    .find_map(|field| field.strip_prefix("address="))
            });
            if let Some(address) = address.filter(|_| log.contains("Server is ready")) {
                return Ok(address.to_owned());
            }
            if self.process.try_wait()?.is_some() {
                break;
            }
            std::thread::sleep(Duration::from_millis(50));
        }
        bail!("Prometheus did not start:\n{log}")
    }

    /// Returns the result of a query, or the error of its evaluation.
    pub(crate) fn query(&self, query: &str, time_ms: i64) -> Result<Result<Vec<Element>, String>> {
        let query: String = query.bytes().map(|byte| format!("%{byte:02x}")).collect();
        let time = format!("{}.{:03}", time_ms / 1_000, time_ms % 1_000);
        let mut stream = TcpStream::connect(&self.address)?;
        stream.set_read_timeout(Some(Duration::from_secs(60)))?;
        stream.write_all(
            format!("GET /api/v1/query?time={time}&query={query} HTTP/1.0\r\n\r\n").as_bytes(),
        )?;
        let mut answer = String::new();
        stream.read_to_string(&mut answer)?;
        let body: Value =
            serde_json::from_str(answer.split_once("\r\n\r\n").context("no body")?.1)?;
        if let Some(error) = body["error"].as_str() {
            return Ok(Err(error.to_owned()));
        }
        let result = &body["data"]["result"];
        if body["data"]["resultType"] == "scalar" {
            return Ok(Ok(vec![element(&Value::Null, result)?]));
        }
        let series = result.as_array().context("no result")?.iter();
        series
            .map(|series| element(&series["metric"], &series["value"]))
            .collect::<Result<_>>()
            .map(Ok)
    }
}

impl Drop for Prometheus {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

fn element(labels: &Value, sample: &Value) -> Result<Element> {
    let labels = labels.as_object().into_iter().flatten();
    Ok(Element {
        labels: labels
            .map(|(name, value)| (name.clone(), value.as_str().unwrap_or_default().to_owned()))
            .collect(),
        value: sample[1].as_str().context("no value")?.parse()?,
    })
}
