# Shared by all scripts that build Neap. Sourced, not run.
#
# A newcomer's tests reuse what "cargo run" has built in the checkout. CI checks the project out anew each time and keeps
# its builds in the cache.
neap_root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
. "$neap_root/tests/runner/tools.sh"
if [ -n "${NEAP_CI:-}" ]; then
  export CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-${NEAP_CACHE:-$HOME/.cache/neap}/target}
  # Clippy compiles Neap's crates, and warnings are errors. "cargo clippy" would check all dependencies first, and they
  # would then be built again for the tests.
  export RUSTC_WORKSPACE_WRAPPER=clippy-driver CLIPPY_ARGS=-Dwarnings__CLIPPY_HACKERY__
else
  export CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-$neap_root/target}
fi
export NEAP_COMMIT=${NEAP_COMMIT:-$(git -C "$neap_root" rev-parse --short=8 HEAD 2>/dev/null || echo unknown)}

# How programs are built: all packages together, because another selection means other features of the dependencies, and
# builds them again.
#
# The scripts in tests/load set NEAP_OPTIMISED. That selects the flags, features and folder of charts/images/build, so they
# measure the coordinator and agent that ship, and reuse their build. The interceptor gets its LTO only from that script.
if [ -n "${NEAP_OPTIMISED:-}" ]; then
  export RUSTFLAGS=${RUSTFLAGS:-}
  unset RUSTC_WORKSPACE_WRAPPER
  build_options=(--locked --release --target "$(rustc --print host-tuple)"
    --package=neap{,-agent,-coordinator,-interceptor,-consensus,-e2e,-load})
  neap_bin=$CARGO_TARGET_DIR/$(rustc --print host-tuple)/release
  shared_features=()
else
  build_options=(--locked --workspace --profile test)
  neap_bin=$CARGO_TARGET_DIR/debug
  # Dependencies have more features if a test is among the targets. With this small one, they are those of "cargo test".
  shared_features=(--test generated)
fi
# Not --all-targets, which also builds a test program for each target that has no tests.
all_targets=(--bins --tests --examples --bench '*')
# All but the programs for beds, loads and simulations. No dependency loses a feature by that, so both selections share a build.
product_packages=(--workspace --exclude=neap-{e2e,judge,load,runner,sim})

# build_for_beds [TARGET OPTION]...: builds these targets, such as --bin neap-agent. Without an option: all programs, and
# the tests that run on beds.
build_for_beds() {
  [ $# -gt 0 ] || set -- --bins --test failover --test kube --test workloads
  (cd "$neap_root" && off_the_clock cargo build "${build_options[@]}" ${shared_features[@]+"${shared_features[@]}"} "$@" --quiet)
}
