//! Certificates from a Secret in the format of cert-manager: their adoption, their renewal, and the return to the
//! coordinators' own certificates, while the load increases.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use k8s_openapi::api::core::v1::{Pod, Secret};
use kube::api::{Api, Patch, PatchParams};
use kube::{Client, ResourceExt};
use neap_e2e::{Bed, COORDINATOR_PODS, NEAP, Undo, ready_if, until};
use serde_json::json;
use tempfile::TempDir;

use crate::losses::restarts;
use crate::release::{increase_load_until, kubectl, restore_value, upgrade};
use crate::targets::{COORDINATORS, MINUTE, Targets};

const SECRET: &str = "given-tls";

/// A CA and the certificates that it issues.
struct Issuer {
    folder: TempDir,
}

impl Issuer {
    fn new() -> Result<Self> {
        let this = Self {
            folder: tempfile::tempdir()?,
        };
        let certificate = this.path("ca.crt").display().to_string();
        let key = this.path("ca.key").display().to_string();
        create_key(&[
            "-x509",
            "-days",
            "30",
            "-addext",
            "keyUsage=critical,keyCertSign,cRLSign",
            "-keyout",
            &key,
            "-out",
            &certificate,
        ])?;
        let extensions = format!(
            "subjectAltName=DNS:neap-coordinator.{NEAP}.svc,DNS:*.neap-coordinator-peers.{NEAP}.svc\n\
             extendedKeyUsage=serverAuth,clientAuth\n\
             keyUsage=critical,digitalSignature\n\
             basicConstraints=critical,CA:FALSE\n"
        );
        std::fs::write(this.path("extensions"), extensions)?;
        Ok(this)
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// Issues a new certificate with this serial number, and writes it to the Secret.
    async fn renew(&self, client: &Client, serial: &str) -> Result<()> {
        let path = |name: &str| self.path(name).display().to_string();
        create_key(&[
            "-new",
            "-keyout",
            &path("tls.key"),
            "-out",
            &path("tls.csr"),
        ])?;
        openssl(&[
            "x509",
            "-req",
            "-in",
            &path("tls.csr"),
            "-days",
            "20",
            "-CA",
            &path("ca.crt"),
            "-CAkey",
            &path("ca.key"),
            "-set_serial",
            &format!("0x{serial}"),
            "-extfile",
            &path("extensions"),
            "-out",
            &path("tls.crt"),
        ])?;
        let read = |name: &str| std::fs::read_to_string(self.path(name));
        let secret = json!({
            "apiVersion": "v1", "kind": "Secret", "type": "kubernetes.io/tls",
            "metadata": {"name": SECRET},
            "stringData": {
                "tls.crt": read("tls.crt")?,
                "tls.key": read("tls.key")?,
                "ca.crt": read("ca.crt")?,
            },
        });
        let secrets: Api<Secret> = Api::namespaced(client.clone(), NEAP);
        let params = PatchParams::apply("e2e").force();
        secrets
            .patch(SECRET, &params, &Patch::Apply(&secret))
            .await?;
        Ok(())
    }
}

/// Creates a key and a certificate request for it, or a self-signed certificate.
fn create_key(arguments: &[&str]) -> Result<()> {
    let key = [
        "-nodes",
        "-newkey",
        "ec",
        "-pkeyopt",
        "ec_paramgen_curve:prime256v1",
    ];
    let named = ["req", "-subj", "/CN=given"];
    openssl(&[&named[..], &key, arguments].concat())
}

fn openssl(arguments: &[&str]) -> Result<()> {
    let output = Command::new("openssl")
        .args(arguments)
        .output()
        .context("openssl")?;
    ensure!(
        output.status.success(),
        "openssl {arguments:?}: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(())
}

/// Returns the serial number of the certificate that a coordinator presents to agents.
fn certificate_serial(pod: &Pod) -> Result<String> {
    let ip = pod.status.as_ref().and_then(|s| s.pod_ip.as_deref());
    let ip = ip.with_context(|| format!("{} has no IP", pod.name_any()))?;
    let output = Command::new("sh")
        .arg("-c")
        .arg("openssl s_client -connect \"$0:9700\" -alpn h2 </dev/null 2>/dev/null | openssl x509 -noout -serial")
        .arg(ip)
        .output()?;
    let text = String::from_utf8_lossy(&output.stdout);
    let serial = text.trim().strip_prefix("serial=");
    Ok(serial
        .with_context(|| format!("{}: {text}", pod.name_any()))?
        .to_owned())
}

/// Waits until every coordinator presents the certificate with this serial number to agents.
async fn await_serial(bed: &Bed, serial: &str) -> Result<()> {
    until(
        "the new certificate at the port for agents",
        4 * MINUTE,
        || async {
            let pods = bed.pods(NEAP, COORDINATOR_PODS).await?;
            let serials: Result<Vec<String>> = pods.iter().map(certificate_serial).collect();
            ready_if(serials?, |all| {
                all.len() == COORDINATORS && all.iter().all(|shown| shown == serial)
            })
        },
    )
    .await?;
    Ok(())
}

/// Returns the UID and the number of restarts of each coordinator.
async fn restart_counts(bed: &Bed) -> Result<Vec<(Option<String>, i32)>> {
    let pods = bed.pods(NEAP, COORDINATOR_PODS).await?;
    Ok(pods.iter().map(|pod| (pod.uid(), restarts(pod))).collect())
}

fn uses_secret(pod: &Pod) -> bool {
    let spec = pod.spec.as_ref();
    let mut env = spec
        .into_iter()
        .flat_map(|spec| &spec.containers)
        .flat_map(|container| container.env.iter().flatten());
    env.any(|env| env.name == "NEAP_TLS_DIR")
}

/// Sets the Secret for certificates, or none if `secret` is empty, and increases the load until every coordinator uses
/// the new setting. Returns the number of increases.
async fn change_secret(targets: &mut Targets, secret: &str) -> Result<u32> {
    upgrade(&["--set", &format!("coordinator.tls.secretName={secret}")])?;
    increase_load_until(targets, COORDINATOR_PODS, |pod| {
        uses_secret(pod) != secret.is_empty()
    })
    .await
    .with_context(|| format!("while coordinator.tls.secretName was changed to {secret:?}"))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a bed: tests/run failover --certificates"]
async fn zz_certificates_from_a_secret_are_adopted_renewed_and_dropped() -> Result<()> {
    let mut targets = Targets::start("certificates").await?;
    let bed = targets.bed.clone();
    let issuer = Issuer::new()?;
    issuer.renew(&bed.client, "1001").await?;
    let delete_secret = Undo::new(async || kubectl(&format!("delete secret {SECRET}")));
    let restore_certificates = restore_value("coordinator.tls.secretName=");
    let increases = change_secret(&mut targets, SECRET).await?;
    await_serial(&bed, "1001").await?;
    println!(
        "observed: all coordinators use the certificates of the Secret, while the load increased {increases} times"
    );

    let before = restart_counts(&bed).await?;
    issuer.renew(&bed.client, "1002").await?;
    await_serial(&bed, "1002").await?;
    targets.increase_load().await?;
    targets.await_scaled().await?;
    let after = restart_counts(&bed).await?;
    ensure!(
        before == after,
        "coordinators were restarted: {before:?} became {after:?}"
    );
    println!("observed: all coordinators use the renewed certificate, without a restart");

    let increases = change_secret(&mut targets, "").await?;
    restore_certificates.cancel();
    for pod in bed.pods(NEAP, COORDINATOR_PODS).await? {
        let serial = certificate_serial(&pod)?;
        ensure!(
            serial != "1002",
            "{} still presents the certificate of the Secret",
            pod.name_any()
        );
    }
    println!(
        "observed: all coordinators use their own certificates, while the load increased {increases} times"
    );
    targets.check().await?;
    delete_secret.run().await?;
    bed.drop_namespace(targets.ns).await;
    Ok(())
}
