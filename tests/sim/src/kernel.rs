//! Replaces the random numbers and the clocks of the kernel in simulation threads.
//!
//! The standard library seeds its hash maps with `getrandom`, so does the generator from which openraft draws its
//! election timeouts, and some libraries read the system clock instead of tokio's. To make all of them deterministic
//! without changes, this program defines `getrandom` and `clock_gettime` itself. In a thread that runs a simulation
//! they return simulated values; in all other threads they call the kernel.

#![allow(unsafe_code)] // to define the two libc functions

use std::cell::Cell;
use std::ffi::{c_int, c_long, c_uint, c_void};

thread_local! {
    /// State of the random number generator, and the time in microseconds. `None` in threads without a simulation.
    static SIMULATED: Cell<Option<(u64, u64)>> = const { Cell::new(None) };
}

/// Time of all kernel clocks when a simulation starts, in seconds. It is large enough that no duration subtracted from
/// a time underflows.
const START_SECONDS: u64 = 1_800_000_000;

unsafe extern "C" {
    fn syscall(number: c_long, ...) -> c_long;
}

/// Numbers of the system calls `getrandom` and `clock_gettime`.
#[cfg(target_arch = "x86_64")]
const SYSCALLS: (c_long, c_long) = (318, 228);
/// Numbers of the system calls `getrandom` and `clock_gettime`.
#[cfg(target_arch = "aarch64")]
const SYSCALLS: (c_long, c_long) = (278, 113);

/// Starts a simulation in this thread: seeds its random numbers with `seed`, and sets its time to the start.
pub(crate) fn begin(seed: u64) {
    SIMULATED.set(Some((seed ^ 0x9e37_79b9_7f4a_7c15, 0)));
}

/// Sets this thread's time, in microseconds since the simulation began.
pub(crate) fn set_time(micros: u64) {
    if let Some((state, _)) = SIMULATED.get() {
        SIMULATED.set(Some((state, micros)));
    }
}

/// Returns the next number of the splitmix64 generator.
fn next_random(state: &mut u64) -> u64 {
    *state = state.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let mut z = *state;
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}

/// Replaces `getrandom(2)`.
///
/// # Safety
/// As for the libc function: `buffer` must be valid for writes of `length` bytes.
#[unsafe(no_mangle)]
pub(crate) unsafe extern "C" fn getrandom(
    buffer: *mut c_void,
    length: usize,
    flags: c_uint,
) -> isize {
    let Some((mut state, time)) = SIMULATED.get() else {
        // SAFETY: the arguments are those of the system call.
        return unsafe { syscall(SYSCALLS.0, buffer, length, flags) } as isize;
    };
    let mut written = 0;
    while written < length {
        let bytes = next_random(&mut state).to_le_bytes();
        let count = bytes.len().min(length - written);
        // SAFETY: `written + count` is at most `length`, and the caller guarantees that `buffer` has that size.
        unsafe {
            std::ptr::copy_nonoverlapping(bytes.as_ptr(), buffer.cast::<u8>().add(written), count);
        }
        written += count;
    }
    SIMULATED.set(Some((state, time)));
    length as isize
}

/// The C type `struct timespec` of 64-bit Linux.
#[repr(C)]
pub(crate) struct Timespec {
    seconds: i64,
    nanos: i64,
}

/// Replaces `clock_gettime(2)`. All clocks show the same time.
///
/// # Safety
/// As for the libc function: `time` must be valid for writes.
#[unsafe(no_mangle)]
pub(crate) unsafe extern "C" fn clock_gettime(clock: c_int, time: *mut Timespec) -> c_int {
    let Some((_, micros)) = SIMULATED.get() else {
        // SAFETY: the arguments are those of the system call.
        return unsafe { syscall(SYSCALLS.1, c_long::from(clock), time) } as c_int;
    };
    let now = Timespec {
        seconds: (START_SECONDS + micros / 1_000_000) as i64,
        nanos: (micros % 1_000_000 * 1_000) as i64,
    };
    // SAFETY: the caller guarantees that `time` is valid for writes.
    unsafe { time.write(now) };
    0
}
