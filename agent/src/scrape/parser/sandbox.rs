//! Takes from the parser's process everything but reading the sockets that it is given, and answering the agent.

#![allow(unsafe_code, reason = "closes descriptors that nothing owns")]

use std::collections::BTreeMap;
use std::io;
use std::os::fd::RawFd;

use rustix::process::{DumpableBehavior, Gid, Resource, Rlimit, Signal, Uid};
use rustix::thread::{CapabilitySet, CapabilitySets};
use seccompiler::{
    BackendError, BpfProgram, SeccompAction, SeccompCmpArgLen, SeccompCmpOp, SeccompCondition,
    SeccompFilter, SeccompRule,
};

/// Maximum size of the heap and other writable memory, bytes.
const MAX_DATA: u64 = 32 * 1024 * 1024;
/// The user and group `nobody`.
const NOBODY: u32 = 65_534;

/// The system calls that are allowed with any arguments. All exist on amd64 and arm64.
const ALLOWED: [libc::c_long; 15] = [
    libc::SYS_read,
    libc::SYS_recvmsg,
    libc::SYS_ppoll,
    libc::SYS_clock_gettime,
    // For the allocators of glibc and musl.
    libc::SYS_brk,
    libc::SYS_mremap,
    libc::SYS_munmap,
    libc::SYS_madvise,
    // For the keys of hash maps.
    libc::SYS_getrandom,
    // To go on after a stop, and to end, also by a crash.
    libc::SYS_restart_syscall,
    libc::SYS_rt_sigaction,
    libc::SYS_rt_sigprocmask,
    libc::SYS_rt_sigreturn,
    libc::SYS_sigaltstack,
    libc::SYS_exit_group,
];

/// Confines this process for good. It must have only one thread, and own no descriptors but the standard ones.
pub(super) fn enter() -> io::Result<()> {
    rustix::thread::set_name(c"neap-parser")?;
    close_inherited_descriptors()?;
    let stat = procfs::process::Process::myself().and_then(|process| process.stat());
    let mapped = stat.map_err(io::Error::other)?.vsize;
    for (resource, limit) in [
        (Resource::Data, MAX_DATA),
        // The limit above does not count the stack, which mremap can enlarge.
        (Resource::As, mapped.saturating_add(MAX_DATA)),
        (Resource::Core, 0),
    ] {
        let maximum = rustix::process::getrlimit(resource).maximum;
        let limit = Some(maximum.map_or(limit, |maximum| maximum.min(limit)));
        rustix::process::setrlimit(
            resource,
            Rlimit {
                current: limit,
                maximum: limit,
            },
        )?;
    }
    drop_privileges()?;
    // Changing the user resets these two.
    rustix::process::set_dumpable_behavior(DumpableBehavior::NotDumpable)?;
    rustix::process::set_parent_process_death_signal(Some(Signal::KILL))?;
    forbid_system_calls()?;
    // Some sandboxed kernels accept a filter and ignore it.
    if std::fs::File::open("/proc/self/exe").is_ok() {
        return Err(io::Error::other("the seccomp filter has no effect"));
    }
    Ok(())
}

/// The agent opens all its descriptors with CLOEXEC, but it may have inherited others.
fn close_inherited_descriptors() -> io::Result<()> {
    let names =
        std::fs::read_dir("/proc/self/fd")?.map(|entry| entry.map(|entry| entry.file_name()));
    for name in names.collect::<io::Result<Vec<_>>>()? {
        if let Some(fd @ 3..) = name.to_str().and_then(|name| name.parse::<RawFd>().ok()) {
            // SAFETY: Nothing in this process owns the descriptor. That of the listing is already closed, so the call
            // fails for it.
            unsafe { libc::close(fd) };
        }
    }
    Ok(())
}

fn drop_privileges() -> io::Result<()> {
    let held = rustix::thread::capabilities(None)?.effective;
    // The agent has the same capabilities. Without KILL it could not end a process of another user.
    if held.contains(CapabilitySet::SETUID | CapabilitySet::SETGID | CapabilitySet::KILL) {
        let (user, group) = (Uid::from_raw(NOBODY), Gid::from_raw(NOBODY));
        // These fail in a user namespace that lacks the user. The filter does not rely on them.
        let _ = rustix::thread::set_thread_groups(&[]);
        let _ = rustix::thread::set_thread_res_gid(group, group, group);
        let _ = rustix::thread::set_thread_res_uid(user, user, user);
    }
    let none = CapabilitySets {
        effective: CapabilitySet::empty(),
        permitted: CapabilitySet::empty(),
        inheritable: CapabilitySet::empty(),
    };
    // This also empties the ambient set.
    Ok(rustix::thread::set_capabilities(None, none)?)
}

/// Makes all other system calls of this thread fail with EPERM.
fn forbid_system_calls() -> io::Result<()> {
    rustix::thread::set_no_new_privs(true)?;
    let program = filter().map_err(io::Error::other)?;
    seccompiler::apply_filter(&program).map_err(io::Error::other)
}

fn filter() -> Result<BpfProgram, BackendError> {
    let mut rules: BTreeMap<_, _> = ALLOWED.into_iter().map(|call| (call, Vec::new())).collect();
    let private = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_FIXED | libc::MAP_NORESERVE;
    let other_flags = SeccompCmpOp::MaskedEq((!private.unsigned_abs()).into());
    for (call, argument, comparison, value) in [
        // It cannot write to a pod, so it cannot make a request of its own.
        (libc::SYS_write, 0, SeccompCmpOp::Eq, 1),
        // The next socket that it receives would otherwise become descriptor 1.
        (libc::SYS_close, 0, SeccompCmpOp::Gt, 2),
        // The unwinder needs it at the first panic, which would otherwise end the process.
        (
            libc::SYS_futex,
            1,
            SeccompCmpOp::Eq,
            libc::FUTEX_WAKE | libc::FUTEX_PRIVATE_FLAG,
        ),
        // Memory that is shared, grows down or has become read-only does not count as data.
        (libc::SYS_mmap, 3, other_flags, 0),
        (
            libc::SYS_mprotect,
            2,
            SeccompCmpOp::Eq,
            libc::PROT_READ | libc::PROT_WRITE,
        ),
    ] {
        let value = value.unsigned_abs().into();
        let condition =
            SeccompCondition::new(argument, SeccompCmpArgLen::Dword, comparison, value)?;
        rules.insert(call, vec![SeccompRule::new(vec![condition])?]);
    }
    let refuse = SeccompAction::Errno(libc::EPERM.unsigned_abs());
    let architecture = std::env::consts::ARCH.try_into()?;
    SeccompFilter::new(rules, refuse, SeccompAction::Allow, architecture)?.try_into()
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;
    use std::os::fd::IntoRawFd;
    use std::os::unix::net::UnixStream;
    use std::process::Command;

    use super::*;

    const IS_CONFINED: &str = "NEAP_TEST_CONFINED";

    /// Runs itself as another process, because a confined thread cannot even end.
    #[test]
    fn a_confined_process_can_only_read_what_it_was_given() {
        if std::env::var_os(IS_CONFINED).is_none() {
            let name = std::thread::current().name().unwrap().to_owned();
            let mut test = Command::new(std::env::current_exe().unwrap());
            let output = test.args(["--exact", &name]).env(IS_CONFINED, "1").output();
            let text = String::from_utf8(output.unwrap().stdout).unwrap();
            assert!(
                text.ends_with(&format!(
                    "allowed: {:?}, refused: {:?}",
                    [true; 5], [true; 9]
                )),
                "{text}"
            );
            return;
        }
        let file = std::env::current_exe().unwrap();
        let own = rustix::process::getpid();
        let (given, peer) = UnixStream::pair().unwrap();
        rustix::io::write(&peer, b"x").unwrap();
        forbid_system_calls().unwrap();
        let writable = libc::PROT_READ | libc::PROT_WRITE;
        let map = |flags| {
            let flags = flags | libc::MAP_ANONYMOUS;
            // SAFETY: The kernel chooses an unused address.
            let page = unsafe { libc::mmap(std::ptr::null_mut(), 1, writable, flags, -1, 0) };
            (page != libc::MAP_FAILED)
                .then_some(page)
                .ok_or_else(io::Error::last_os_error)
        };
        let error_of = |result| (result != 0).then(io::Error::last_os_error);
        let page = map(libc::MAP_PRIVATE).unwrap();
        // SAFETY: Nothing uses the page.
        let protect = |protection| error_of(unsafe { libc::mprotect(page, 1, protection) });
        // SAFETY: Nothing uses the descriptors afterwards, unless the test fails.
        let close = |fd| error_of(unsafe { libc::close(fd) });
        let refused = [
            close(1),
            map(libc::MAP_SHARED).err(),
            map(libc::MAP_PRIVATE | libc::MAP_GROWSDOWN).err(),
            protect(libc::PROT_READ),
            std::fs::File::open(file).err(),
            TcpListener::bind("127.0.0.1:0").err(),
            rustix::process::test_kill_process(own)
                .err()
                .map(io::Error::from),
            rustix::io::write(&given, b"x").err().map(io::Error::from),
            given.try_clone().err(),
        ];
        let refused =
            refused.map(|error| error.and_then(|error| error.raw_os_error()) == Some(libc::EPERM));
        let mut byte = [0];
        let allowed = [
            rustix::io::read(&given, &mut byte) == Ok(1),
            close(given.into_raw_fd()).is_none(),
            protect(writable).is_none(),
            Vec::<u8>::new().try_reserve(1 << 20).is_ok(),
            std::panic::catch_unwind(|| panic!("a bug")).is_err(),
        ];
        let report = format!("allowed: {allowed:?}, refused: {refused:?}");
        rustix::io::write(io::stdout(), report.as_bytes()).unwrap();
        std::process::exit(0);
    }
}
