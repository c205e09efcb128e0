//! Starts processes that the kernel kills when this process dies.
//!
//! The kernel sends the parent-death signal when the *thread* that forked the process ends. Therefore one thread, which
//! lives as long as the [`Spawner`], forks all processes.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::mpsc;

use tokio::process::{Child, Command};
use tokio::runtime::Handle;
use tokio::sync::oneshot;

/// A program to start.
#[derive(Debug)]
pub(crate) struct Program {
    /// The program and its arguments.
    pub(crate) argv: Vec<String>,
    /// The whole environment; nothing is inherited.
    pub(crate) env: Vec<(String, String)>,
    pub(crate) working_dir: PathBuf,
    /// File for standard output and standard error.
    pub(crate) log: File,
    /// `cgroup.procs` of the cgroups that the process joins before the program starts.
    pub(crate) cgroup_procs: Vec<File>,
}

struct Request {
    program: Program,
    reply: oneshot::Sender<io::Result<Child>>,
}

/// Starts processes. Clones share the thread.
#[derive(Debug, Clone)]
pub(crate) struct Spawner {
    requests: mpsc::Sender<Request>,
}

impl Spawner {
    /// Starts the thread. Must be called within the Tokio runtime that waits for the processes.
    ///
    /// # Errors
    /// The system cannot create a thread.
    pub(crate) fn start() -> io::Result<Self> {
        let (requests, queue) = mpsc::channel::<Request>();
        let runtime = Handle::current();
        // Read once: the kernel changes the path when a build or an upgrade replaces the file.
        let this_program = std::env::current_exe().ok();
        std::thread::Builder::new()
            .name("neap-spawner".into())
            .spawn(move || {
                let _guard = runtime.enter();
                for request in queue {
                    // Fails if the caller was cancelled. Dropping the child then kills it.
                    let _ = request
                        .reply
                        .send(spawn(request.program, this_program.as_deref()));
                }
            })?;
        Ok(Self { requests })
    }

    /// Starts `program` as the leader of a new process group.
    ///
    /// # Errors
    /// The error of the operating system, for example that the program does not exist.
    pub(crate) async fn spawn(&self, program: Program) -> io::Result<Child> {
        let (reply, response) = oneshot::channel();
        let thread_ended = || io::Error::other("the thread that starts processes has ended");
        self.requests
            .send(Request { program, reply })
            .map_err(|_| thread_ended())?;
        response.await.map_err(|_| thread_ended())?
    }
}

fn spawn(program: Program, this_program: Option<&Path>) -> io::Result<Child> {
    let Some((name, arguments)) = program.argv.split_first() else {
        return Err(io::Error::new(io::ErrorKind::InvalidInput, "no command"));
    };
    let mut command = match this_program {
        // The file may have another name, such as kubectl-neap.
        Some(path) if name == "neap" => Command::new(path),
        _ => Command::new(name),
    };
    command
        .arg0(name)
        .args(arguments)
        .env_clear()
        .envs(program.env)
        .current_dir(program.working_dir)
        .stdin(Stdio::null())
        .stdout(program.log.try_clone()?)
        .stderr(program.log)
        .process_group(0)
        .kill_on_drop(true);
    set_up_child(&mut command, program.cgroup_procs);
    command.spawn()
}

/// Makes the new process join its cgroups and request the parent-death signal.
#[allow(unsafe_code)]
fn set_up_child(command: &mut Command, cgroup_procs: Vec<File>) {
    let parent = rustix::process::getpid();
    // SAFETY: between fork and exec the closure only makes system calls (write, prctl, getppid). The files are open
    // already. It does not allocate and takes no lock.
    unsafe {
        command.pre_exec(move || {
            for procs in &cgroup_procs {
                rustix::io::write(procs, b"0")?;
            }
            rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::KILL))?;
            // The parent may have died before the signal was requested.
            if rustix::process::getppid() != Some(parent) {
                return Err(io::ErrorKind::BrokenPipe.into());
            }
            Ok(())
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_process_leads_its_own_group_and_runs_in_its_working_directory() {
        let dir = tempfile::tempdir().unwrap();
        let log = dir.path().join("log");
        let spawner = Spawner::start().unwrap();
        let program = |argv: &[&str]| Program {
            argv: argv.iter().map(|argument| (*argument).to_owned()).collect(),
            env: vec![("PATH".into(), std::env::var("PATH").unwrap())],
            working_dir: dir.path().to_owned(),
            log: File::create(&log).unwrap(),
            cgroup_procs: Vec::new(),
        };
        let mut child = spawner
            .spawn(program(&[
                "sh",
                "-c",
                "echo $$; cut -d' ' -f5 /proc/$$/stat; pwd",
            ]))
            .await
            .unwrap();
        let pid = child.id().unwrap();
        assert!(child.wait().await.unwrap().success());
        let output = std::fs::read_to_string(&log).unwrap();
        let working_dir = std::fs::canonicalize(dir.path()).unwrap();
        assert_eq!(output, format!("{pid}\n{pid}\n{}\n", working_dir.display()));

        let error = spawner
            .spawn(program(&["no-such-program"]))
            .await
            .unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::NotFound);
    }
}
