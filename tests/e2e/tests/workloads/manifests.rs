//! Manifests of real users, applied without changes, one of them with a real MariaDB. They are in the folder
//! `NEAP_MANIFESTS`.

use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use jiff::Timestamp;
use neap_e2e::{Bed, Workload, ready_if, until};
use serde_json::json;

use crate::commands::undo_with_kubectl;

const MINUTE: Duration = Duration::from_secs(60);

pub(crate) fn manifest(name: &str) -> Result<PathBuf> {
    let folder = std::env::var_os("NEAP_MANIFESTS").context("NEAP_MANIFESTS is not set")?;
    let path = PathBuf::from(folder).join(name);
    ensure!(path.is_file(), "{} does not exist", path.display());
    Ok(path)
}

fn kubectl_apply(path: &std::path::Path) -> Result<()> {
    let kubectl = std::env::var("NEAP_BED_KUBECTL")
        .context("NEAP_BED_KUBECTL is not set: run tests/run main-path")?;
    let output = Command::new("sh")
        .arg("-c")
        .arg(format!("{kubectl} apply -f {}", path.display()))
        .output()?;
    if !output.status.success() {
        bail!("kubectl apply: {}", String::from_utf8_lossy(&output.stderr));
    }
    Ok(())
}

/// A MariaDB server of the test, on the node's address. It is stopped when this is dropped.
struct MariaDb {
    server: Child,
    dir: PathBuf,
}

impl MariaDb {
    fn start(address: &str) -> Result<Self> {
        let dir = std::env::temp_dir().join(format!("neap-e2e-mariadb-{}", std::process::id()));
        std::fs::create_dir_all(&dir)?;
        let data = dir.join("data");
        let installed = Command::new("mariadb-install-db")
            .env("TMPDIR", &dir)
            .args([
                "--no-defaults",
                "--user=root",
                "--auth-root-authentication-method=socket",
                "--skip-test-db",
            ])
            .arg(format!("--datadir={}", data.display()))
            .output()
            .context("mariadb-install-db: is mariadb-server installed?")?;
        ensure!(
            installed.status.success(),
            "{}",
            String::from_utf8_lossy(&installed.stderr)
        );
        let server = Command::new("mariadbd")
            .env("TMPDIR", &dir)
            .args([
                "--no-defaults",
                "--user=root",
                "--port=3306",
                "--skip-name-resolve",
            ])
            .arg(format!("--bind-address={address}"))
            .arg(format!("--datadir={}", data.display()))
            .arg(format!("--socket={}", dir.join("sock").display()))
            .arg(format!("--pid-file={}", dir.join("pid").display()))
            .stdout(Stdio::null())
            .stderr(std::fs::File::create(dir.join("log"))?)
            .spawn()?;
        Ok(Self { server, dir })
    }

    /// Runs statements as root over the socket, and returns their output.
    fn sql(&self, statements: &str) -> Result<String> {
        let output = Command::new("mariadb")
            .args([
                "--no-defaults",
                "--user=root",
                "--batch",
                "--skip-column-names",
            ])
            .arg(format!("--socket={}", self.dir.join("sock").display()))
            .args(["-e", statements])
            .output()?;
        ensure!(
            output.status.success(),
            "{statements}: {}",
            String::from_utf8_lossy(&output.stderr)
        );
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    /// Closes every connection that was made over TCP.
    fn close_connections(&self) -> Result<()> {
        let over_tcp = "SELECT id FROM information_schema.processlist WHERE host LIKE '%:%'";
        for id in self.sql(over_tcp)?.lines() {
            // Fails if the connection was closed in the meantime, which is fine.
            let _ = self.sql(&format!("KILL {id}"));
        }
        Ok(())
    }

    fn replace_rows(&self, count: u32) -> Result<String> {
        let values: Vec<String> = (0..count).map(|n| format!("({n})")).collect();
        self.sql(&format!(
            "DELETE FROM test_db.test; INSERT INTO test_db.test VALUES {}",
            values.join(",")
        ))
    }
}

impl Drop for MariaDb {
    fn drop(&mut self) {
        let _ = self.server.kill();
        let _ = self.server.wait();
        let _ = std::fs::remove_dir_all(&self.dir);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed, NEAP_MANIFESTS: tests/run main-path --signals"]
async fn the_number_of_mysql_rows_scales_a_statefulset() -> Result<()> {
    let manifest = manifest("mysql-statefulset.yaml")?;
    let bed = Bed::connect().await?;
    let node = std::env::var("NEAP_BED_NODE_IP")
        .context("NEAP_BED_NODE_IP is not set: run tests/run main-path")?;
    let database = MariaDb::start(&node)?;
    until("MariaDB to respond", MINUTE, || async {
        ready_if(database.sql("SELECT 1").is_ok(), |up| *up)
    })
    .await?;
    database.sql(
        "CREATE DATABASE test_db; CREATE TABLE test_db.test (id INT);
         CREATE USER 'root'@'%' IDENTIFIED BY 'mqvdFamQiW'; GRANT ALL ON test_db.* TO 'root'@'%'",
    )?;
    database.replace_rows(3)?;

    let ns = "mysql";
    bed.namespace(ns).await?;
    let target = Workload {
        name: "mysql",
        kind: "StatefulSet",
        args: &["wait"],
        replicas: 0,
        cpu_request: None,
    };
    bed.apply(ns, &target.object()).await?;
    bed.apply(
        ns,
        &json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "mysql"},
        "spec": {"ports": [{"name": "mysql", "port": 3306}]}}),
    )
    .await?;
    bed.apply(ns, &json!({"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice",
        "metadata": {"name": "mysql-1", "labels": {"kubernetes.io/service-name": "mysql"}},
        "addressType": "IPv4", "ports": [{"name": "mysql", "port": 3306}], "endpoints": [{"addresses": [node]}]})).await?;
    kubectl_apply(&manifest)?;
    bed.await_condition(ns, "mysql-scaledobject", "Ready", "True")
        .await?;
    bed.await_replicas("StatefulSet", ns, "mysql", MINUTE, |n| n == 1)
        .await?;
    println!("observed: mysql: 3 rows -> 1 replica");
    database.replace_rows(8)?;
    bed.await_replicas("StatefulSet", ns, "mysql", 2 * MINUTE, |n| n == 2)
        .await?;
    println!("observed: mysql: 8 rows -> 2 replicas");

    // A changed Secret is used at the next poll. The old connections are closed, so that none of them can be reused.
    let dsn = "root:rotated@tcp(mysql.mysql.svc.cluster.local:3306)/test_db";
    bed.merge(
        "v1",
        "Secret",
        ns,
        "mysql-secrets",
        json!({"stringData": {"mysql_conn_str": dsn}}),
    )
    .await?;
    database.sql("ALTER USER 'root'@'%' IDENTIFIED BY 'rotated'")?;
    database.replace_rows(12)?;
    let rotated = Timestamp::now();
    database.close_connections()?;
    bed.await_replicas("StatefulSet", ns, "mysql", 2 * MINUTE, |n| n == 3)
        .await?;
    println!(
        "observed: mysql: the changed Secret was used {:.0} s after the change (polling interval 30 s)",
        Timestamp::now().duration_since(rotated).as_secs_f64()
    );
    bed.drop_namespace(ns).await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed, NEAP_MANIFESTS: tests/run main-path --signals"]
async fn a_manifest_with_cpu_and_cron_triggers_is_accepted() -> Result<()> {
    let manifest = manifest("cpu-and-cron.yaml")?;
    let bed = Bed::connect().await?;
    let target = Workload {
        name: "keda-test",
        kind: "Deployment",
        args: &["wait"],
        replicas: 1,
        cpu_request: Some("10m"),
    };
    let delete_objects = undo_with_kubectl(
        "-n default delete scaledobject/scaledobject-nginx deployment/keda-test".into(),
    );
    bed.apply("default", &target.object()).await?;
    kubectl_apply(&manifest)?;
    // The coordinator's own tests check the ten replicas of the cron window, with a simulated clock.
    let (reason, _) = bed
        .await_condition("default", "scaledobject-nginx", "Ready", "True")
        .await?;
    ensure!(reason == "ScaledObjectReady", "reason {reason}");
    let so = bed
        .objects("keda.sh/v1alpha1", "ScaledObject", "default")?
        .get("scaledobject-nginx")
        .await?;
    ensure!(
        so.data["status"]["triggersTypes"] == "cpu,cron",
        "status: {}",
        so.data["status"]
    );
    delete_objects.run().await
}
