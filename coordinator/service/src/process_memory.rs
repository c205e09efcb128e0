//! The memory of this process.

/// Returns the resident memory in bytes, without files: the kernel drops those before it kills a process.
pub(crate) fn used() -> Option<usize> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let line = status
        .lines()
        .find_map(|line| line.strip_prefix("RssAnon:"))?;
    let kibibytes: usize = line.split_whitespace().next()?.parse().ok()?;
    Some(kibibytes << 10)
}

/// Returns free pages to the kernel. By itself, glibc does that only at the end of a heap.
pub(crate) fn trim() {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    #[expect(unsafe_code, reason = "the standard library lacks this function")]
    {
        // SAFETY: this is the signature in malloc.h. The function accepts any number, and takes the allocator's locks.
        unsafe extern "C" {
            safe fn malloc_trim(pad: usize) -> std::ffi::c_int;
        }
        malloc_trim(0);
    }
}
