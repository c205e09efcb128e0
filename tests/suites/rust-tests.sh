# Runs Rust tests, and counts them. Sourced after lib.sh.
# shellcheck shell=bash

# Without a seed, property tests use different cases in each run.
if [ -n "${NEAP_SEED:-}" ]; then export PROPTEST_RNG_SEED=$NEAP_SEED; fi
# CI tests the same cases each time, so more of them would find nothing new.
if [ -n "${NEAP_SHORT:-}" ]; then export PROPTEST_CASES=${PROPTEST_CASES:-2000}; fi

# Most tests wait for something most of the time.
export NEXTEST_TEST_THREADS=${NEXTEST_TEST_THREADS:-$((3 * $(nproc)))}

log=$(mktemp)
at_exit "rm -f '$log'"

# Of the tests that pass, every hundredth shows the progress.
with_nextest() {
  cargo nextest run --locked --color never "$@" 2>&1 | tee "$log" |
    sed -uE '/^ *PASS /{ /\( *[0-9]+00\//!d }'
  local status=${PIPESTATUS[0]} ran ok
  read -r ran ok < <(sed -En 's/^ *Summary \[.*\] ([0-9]+) tests? run: ([0-9]+) passed.*/\1 \2/p' "$log") ||
    give_up "cargo-nextest runs all tests"
  passed=$((passed + ok)) failed=$((failed + ran - ok))
  [ "$status" -eq 0 ] || [ "$ran" -gt "$ok" ] || give_up "cargo-nextest succeeds"
}

with_cargo() {
  # Cargo refuses an option that is given twice.
  [[ " $* " == *" --tests "* ]] || set -- --tests "$@"
  cargo test --locked --no-fail-fast "$@" 2>&1 | tee "$log"
  local status=${PIPESTATUS[0]}
  # The variable allows a run without tests, as it does for cargo-nextest.
  if [[ $status -eq 0 && ${NEXTEST_NO_TESTS:-} == warn ]] && ! grep -qE '^test result: ok\. [1-9]' "$log"; then
    echo "warning: no tests to run"
  else
    count_cargo "$log"
  fi
}

# run_rust_tests CARGO OPTION... [-- FILTER...]
run_rust_tests() {
  # Without root, a fresh Debian cannot install it. Cargo runs the same tests, one program after the other.
  if need_nextest; then with_nextest "$@"; else with_cargo "$@"; fi
}
