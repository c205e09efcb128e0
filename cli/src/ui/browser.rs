//! Opens a link in the user's browser.
//!
//! All users of a machine can read the arguments of a process. So the browser does not get the link, which has the
//! token, but a private file that leads to it.

use std::ffi::OsString;
use std::io::{self, Write};
use std::process::Stdio;
use std::time::Duration;

use tempfile::TempPath;
use tokio::process::Command;

/// Time that a browser has to start and read the file.
const FILE_LIFETIME: Duration = Duration::from_secs(60);

/// Opens `link`, which must need no escaping in HTML. The file is deleted when the future ends or is dropped.
pub(super) async fn open(link: &str) -> io::Result<()> {
    let program = program().ok_or_else(|| io::Error::other("there is no display"))?;
    let failed = |reason: String| io::Error::other(format!("{}: {reason}", program.display()));
    let file = redirect_file(link)?;
    let mut command = Command::new(&program);
    command
        .arg(&file)
        .env_remove("NEAP_TOKEN")
        .env_remove(super::command::TOKEN_VARIABLE);
    command
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    // Ctrl-C must not end the browser.
    #[cfg(unix)]
    command.process_group(0);
    match tokio::time::timeout(FILE_LIFETIME, command.status()).await {
        Ok(Err(error)) => return Err(failed(error.to_string())),
        // Explorer's exit code is 1 even after success.
        Ok(Ok(status)) if !status.success() && !cfg!(windows) => {
            return Err(failed(status.to_string()));
        }
        Ok(Ok(_)) => tokio::time::sleep(FILE_LIFETIME).await,
        Err(_still_running) => {}
    }
    Ok(())
}

fn program() -> Option<OsString> {
    let variable = |name| std::env::var_os(name).filter(|value| !value.is_empty());
    // A list or a template is left to xdg-open.
    let is_program =
        |value: &OsString| cfg!(windows) || !value.to_string_lossy().contains([':', '%']);
    variable("BROWSER")
        .filter(is_program)
        .or_else(|| match std::env::consts::OS {
            "macos" => Some("open".into()),
            "windows" => Some("explorer".into()),
            _ => variable("DISPLAY")
                .or(variable("WAYLAND_DISPLAY"))
                .map(|_| "xdg-open".into()),
        })
}

fn redirect_file(link: &str) -> io::Result<TempPath> {
    // Ubuntu's browsers are snaps, which have a /tmp of their own.
    let home = std::env::home_dir().filter(|home| home.join("snap").is_dir());
    let mut file = tempfile::Builder::new()
        .prefix("neap-ui-")
        .suffix(".html")
        .tempfile_in(home.unwrap_or_else(std::env::temp_dir))?;
    writeln!(
        file,
        r#"<!DOCTYPE html><title>Neap</title><meta http-equiv="refresh" content="0;url={link}"><a href="{link}">Open Neap</a>"#
    )?;
    Ok(file.into_temp_path())
}

#[cfg(all(test, unix))]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn only_the_user_can_read_the_link() {
        let file = redirect_file("http://127.0.0.1:1/secret/").unwrap();
        assert_eq!(file.metadata().unwrap().permissions().mode() & 0o077, 0);
        let text = std::fs::read_to_string(&file).unwrap();
        assert!(
            text.contains("0;url=http://127.0.0.1:1/secret/\""),
            "{text}"
        );
    }
}
