//! `neap`, also installed as `kubectl-neap`.

use std::process::ExitCode;

fn main() -> ExitCode {
    neap_units::build_info::init(option_env!("NEAP_VERSION"), option_env!("NEAP_COMMIT"));
    #[cfg(target_os = "linux")]
    if let Some(code) = neap_local::Programs::run_parser_if_requested() {
        return code;
    }
    neap::main(std::env::args_os())
}
