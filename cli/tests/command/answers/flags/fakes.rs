//! Runs `neap` against fakes. One stands for several servers, which differ in the first segment of the path.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex};

use neap_fakes::hpas::hpa;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::answers::{as_of, details, list, sizes, working};

fn workload(kind: &str, namespace: &str, name: &str) -> Value {
    let container = json!({"name": "main", "env": [{"name": "NEAP_SCALED_JOBS", "value": "true"}]});
    json!({"apiVersion": "apps/v1", "kind": kind, "metadata": {"namespace": namespace, "name": name},
        "spec": {"selector": {}, "template": {"spec": {"containers": [container]}}}})
}

/// Returns the answer of an API server with one coordinator, or of that coordinator.
fn answer(path: &str, wants_metadata: bool) -> (u16, Value) {
    let items = |items: Value| json!({"metadata": {}, "items": items});
    let pod = |name: &str| {
        let labels = json!({"neap.dev/role": "leader"});
        json!({"metadata": {"namespace": "neap", "name": name, "labels": labels}, "spec": {"containers": []},
            "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}})
    };
    let coordinators = workload("StatefulSet", "neap", "neap-coordinator");
    let segments: Vec<&str> = path.split('/').collect();
    let body = match segments[..] {
        // KEDA runs a ScaledJob that the coordinator does not report.
        [_, "keda", .., "deployments"] => {
            items(json!([workload("Deployment", "keda", "keda-operator")]))
        }
        [_, "keda", .., "statefulsets"] => items(json!([coordinators])),
        [_, "keda", .., "scaledjobs.keda.sh"] => {
            let names = json!({"kind": "ScaledJob", "plural": "scaledjobs"});
            json!({"metadata": {"name": "scaledjobs.keda.sh"},
                "spec": {"group": "keda.sh", "names": names, "versions": [{"name": "v1alpha1", "storage": true}]}})
        }
        [_, "keda", .., "scaledjobs"] => items(
            json!([{"metadata": {"namespace": "shop", "name": "unreported"}, "spec": {"triggers": []}}]),
        ),
        // Neap is installed, and the search for adopted HPAs fails.
        [_, "failing", .., "statefulsets", _] => coordinators,
        [_, "failing", .., "scale"] => json!({"metadata": {}}),
        [_, "failing", .., "horizontalpodautoscalers"] => {
            return (500, neap_fakes::status(500, "InternalError", "failed"));
        }
        [.., "v1", "overview"] => json!({}),
        [.., "v1", "status"] => {
            json!({"version": "1", "role": "leader", "leader": {"id": "1.1"}, "pausedNamespaces": ["shop", "flagged", "_all"]})
        }
        [.., "v1", "targets" | "hpas" | "scaledjobs"] => {
            list(&[working("web", ("keda", None), (3, 10))], &as_of(0))
        }
        [.., "v1", "targets" | "hpas", _, name] => {
            let mut one = details(name, (3, 10));
            one["changes"] = json!([one["latest"]]);
            one
        }
        [.., "top", _] => json!({"windowSeconds": 15, "total": 1, "omitted": 0,
            "items": [{"namespace": "shop", "name": "web-0", "node": "n1", "pressure": {}}]}),
        [.., "v1", "sizes"] | [.., "v1", "sizes", _, _, _] => sizes::answer(),
        [.., "proxy", _] => json!("up 1"),
        [_, _, "version"] => json!({"major": "1", "minor": "36", "gitVersion": "v1.36.0"}),
        [.., "subjectaccessreviews"] => json!({"status": {"allowed": true}}),
        [.., "token"] => json!({"metadata": {}, "status": {"token": "viewer"}}),
        // neap cleanup waits for the end of the pods that it lists so.
        [.., "pods"] if wants_metadata => items(json!([])),
        [.., "pods"] => items(json!([pod("neap-coordinator-0")])),
        [.., "pods", name] => pod(name),
        [.., "horizontalpodautoscalers"] => {
            let adopted = hpa("own", Some("scaleUp=Max,scaleDown=Max"), ["Disabled"; 2]);
            let mut handed = hpa("handed", None, ["Max"; 2]);
            handed["metadata"]["labels"] = json!({"neap.dev/handed-back": "true"});
            items(json!([hpa("web", None, ["Max"; 2]), adopted, handed]))
        }
        [.., "endpointslices"] => {
            items(json!([{"metadata": {"namespace": "shop", "name": "orphan"}}]))
        }
        // By this Service, neap doctor finds an install.
        [_, "named", "api", "v1", "services"] => items(json!([pod("neap-coordinator")])),
        [.., "namespaces" | "configmaps", name] => json!({"metadata": {"name": name}}),
        [.., plural] if plural.ends_with('s') => items(json!([])),
        _ => return (404, neap_fakes::status(404, "NotFound", "not found")),
    };
    (200, body)
}

/// Answers one request, and records it with its token, its tenant and its body.
fn serve(mut stream: TcpStream, requests: &Mutex<Vec<String>>) {
    let mut reader = BufReader::new(stream.try_clone().unwrap());
    let lines = reader.by_ref().lines().map_while(Result::ok);
    let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
    let header = |name: &str| head.iter().find_map(|line| line.strip_prefix(name));
    let mut body = vec![0; header("content-length: ").map_or(0, |text| text.parse().unwrap())];
    let (Some(first), Ok(())) = (head.first(), reader.read_exact(&mut body)) else {
        return;
    };
    let [token, tenant] =
        ["x-neap-token: ", "x-scope-orgid: "].map(|name| header(name).unwrap_or_default());
    let request = format!(
        "{first} {token} {tenant} {}",
        String::from_utf8_lossy(&body)
    );
    requests.lock().unwrap().push(request);
    let wants_metadata = header("accept: ").is_some_and(|types| types.contains("PartialObject"));
    let (code, body) = answer(first.split([' ', '?']).nth(1).unwrap(), wants_metadata);
    let body = body
        .as_str()
        .map_or(body.to_string(), |text| format!("{text}\n"));
    let _ = write!(
        stream,
        "HTTP/1.1 {code} Answer\r\ncontent-length: {}\r\nconnection: close\r\n\r\n{body}",
        body.len()
    );
}

/// What a run has done, without the times in it.
#[derive(Debug, PartialEq)]
pub(super) struct Run {
    pub(super) requests: Vec<String>,
    pub(super) output: String,
}

pub(super) struct Fakes {
    pub(super) address: String,
    requests: Arc<Mutex<Vec<String>>>,
}

impl Fakes {
    pub(super) fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = format!("http://{}", listener.local_addr().unwrap());
        let requests = Arc::new(Mutex::default());
        let recorded = Arc::clone(&requests);
        // The thread ends with the test process.
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                serve(stream, &recorded);
            }
        });
        Self { address, requests }
    }

    /// Returns a folder with two kubeconfigs, the registry of a `neap up`, and the files of the cases.
    fn folder(&self) -> TempDir {
        let folder = tempfile::tempdir().unwrap();
        let write =
            |name: &str, text: String| std::fs::write(folder.path().join(name), text).unwrap();
        for file in ["exported", "named"] {
            let cluster = |name| json!({"name": name, "cluster": {"server": format!("{}/{name}", self.address)}});
            let context =
                |name| json!({"name": name, "context": {"cluster": name, "namespace": "shop"}});
            let names = [file, "other", "keda", "failing"];
            let config = json!({"current-context": file, "clusters": names.map(cluster), "contexts": names.map(context)});
            write(file, config.to_string());
        }
        std::fs::create_dir(folder.path().join("neap")).unwrap();
        let running = json!({"pid": std::process::id(), "folder": "up", "http": format!("{}/local", self.address)});
        write("neap/1.json", running.to_string());
        let trigger = json!({"type": "cpu", "metricType": "Utilization", "metadata": {"value": "50", "unknown": "1"}});
        let mut object = json!({"apiVersion": "keda.sh/v1alpha1", "kind": "ScaledObject", "metadata": {"name": "web"},
            "spec": {"scaleTargetRef": {"name": "web"}, "minReplicaCount": 1, "triggers": [trigger]}});
        write("warned.yaml", object.to_string());
        let metadata =
            json!({"serverAddress": "monitoring/prometheus:9090", "query": "up", "threshold": "1"});
        object["spec"]["triggers"] = json!([{"type": "prometheus", "metadata": metadata}]);
        write("queried.yaml", object.to_string());
        write("metrics.txt", "up 1\n".to_owned());
        write(
            "saved.json",
            include_str!("../../../../../tests/releases/golden/1e8d02b/backup.json").to_owned(),
        );
        folder
    }

    pub(super) fn run(&self, words: &[String], variables: &[(&str, &str)]) -> Run {
        let folder = self.folder();
        let mut child = Command::new(env!("CARGO_BIN_EXE_neap"))
            .args(
                words
                    .iter()
                    .map(|word| word.replace("SERVER", &self.address)),
            )
            .current_dir(folder.path())
            .env_clear()
            .envs([
                ("KUBECONFIG", "exported"),
                ("XDG_RUNTIME_DIR", "."),
                ("BROWSER", "/bin/true"),
            ])
            .env("TMPDIR", folder.path())
            .envs(variables.iter().copied())
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let output = if words[0] == "ui" {
            let mut link = String::new();
            BufReader::new(child.stdout.take().unwrap())
                .read_line(&mut link)
                .unwrap();
            crate::browser::get(link.trim(), "localhost");
            child.kill().unwrap();
            child.wait().unwrap();
            link.rsplit('/').next().unwrap().to_owned()
        } else {
            let ended = child.wait_with_output().unwrap();
            let [out, error] =
                [ended.stdout, ended.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
            format!("{}\n{out}{error}", ended.status)
        };
        let requests = std::mem::take(&mut *self.requests.lock().unwrap());
        let mut requests: Vec<_> = requests.iter().map(|text| without_times(text)).collect();
        requests.sort();
        Run {
            requests,
            output: without_times(&output),
        }
    }
}

fn without_times(text: &str) -> String {
    let year = jiff::Timestamp::now().strftime("%Y").to_string();
    let words = text.split_inclusive([' ', '\n', '"', '/']);
    words.filter(|word| !word.contains(&year)).collect()
}
