//! `neap`, also installed as `kubectl-neap`.

use std::process::ExitCode;

fn main() -> ExitCode {
    #[cfg(target_os = "linux")]
    if let Some(code) = neap_local::Programs::run_parser_if_requested() {
        return code;
    }
    neap::main(std::env::args_os())
}
