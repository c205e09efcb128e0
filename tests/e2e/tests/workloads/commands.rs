//! The commands that a user types.

use std::process::Command;

use anyhow::{Context, Result, ensure};
use neap_e2e::Undo;

/// Runs `neap` and returns its output. If it fails, the error has the output.
pub(super) async fn neap(arguments: &str) -> Result<String> {
    run("NEAP_BED_COMMAND", arguments).await
}

/// The same for `kubectl`.
pub(super) async fn kubectl(arguments: &str) -> Result<String> {
    run("NEAP_BED_KUBECTL", arguments).await
}

/// The same for `helm`.
pub(super) async fn helm(arguments: &str) -> Result<String> {
    run("NEAP_BED_HELM", arguments).await
}

/// The same for `tests/bed/service`, which kills and starts daemons.
pub(super) async fn daemon(arguments: &str) -> Result<String> {
    run("NEAP_BED_SERVICE", arguments).await
}

/// Returns the action that runs `kubectl`, at the latest when the test ends.
pub(super) fn undo_with_kubectl(arguments: String) -> Undo {
    Undo::new(async move || kubectl(&arguments).await.map(drop))
}

/// Checks that a command has failed, and has printed `text`.
pub(super) fn ensure_failed(result: Result<String>, text: &str) -> Result<()> {
    let has_text = |error: &anyhow::Error| error.to_string().contains(text);
    ensure!(
        result.as_ref().is_err_and(has_text),
        "expected a failure with {text:?}, found {result:?}"
    );
    Ok(())
}

async fn run(variable: &str, arguments: &str) -> Result<String> {
    let program =
        std::env::var(variable).with_context(|| format!("{variable} is not set: use tests/run"))?;
    let mut command = Command::new("sh");
    command.args(["-c", &format!("{program} {arguments}")]);
    let output = tokio::task::spawn_blocking(move || command.output()).await??;
    let stdout = String::from_utf8(output.stdout)?;
    let stderr = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{arguments}: {stdout}{stderr}");
    Ok(stdout)
}
