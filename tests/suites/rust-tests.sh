# Runs Rust tests, and counts them. Sourced by lib.sh.
# shellcheck shell=bash disable=SC2154  # lib.sh sets the variables

# Without a seed, property tests use different cases in each run.
if [ -n "${NEAP_SEED:-}" ]; then export PROPTEST_RNG_SEED=$NEAP_SEED; fi
# CI tests the same cases each time, so more of them would find nothing new.
if [ -n "${NEAP_SHORT:-}" ]; then export PROPTEST_CASES=${PROPTEST_CASES:-2000}; fi

# The command that cargo-nextest runs under.
around_nextest=()

# count_cargo FILE: adds up the "test result:" lines of cargo test, and names each failed test. A program that crashes or does
# not compile prints no such line. That is a failure, and so is a run without any test.
count_cargo() {
  local ok bad name
  ok=$(sed -n 's/^test result: .* \([0-9]*\) passed; .*/\1/p' "$1" | awk '{n += $1} END {print n + 0}')
  bad=$(sed -n 's/^test result: .* \([0-9]*\) failed; .*/\1/p' "$1" | awk '{n += $1} END {print n + 0}')
  while read -r name; do
    echo "FAIL  $name"
    awk -v head="---- $name stdout ----" '/^(---- |failures:)/ { is_own = $0 == head; next } is_own' "$1" | indent
  done < <(sed -n 's/^test \(.*\) \.\.\. FAILED$/\1/p' "$1")
  if [ "$bad" -eq 0 ] && { [ "$ok" -eq 0 ] || grep -qE '^error: ((doc)?test failed|could not compile)' "$1"; }; then
    bad=1
    echo "FAIL  cargo test ran no test, or did not finish"
    indent <"$1"
  fi
  passed=$((passed + ok)) failed=$((failed + bad))
}

with_nextest() {
  local log status ran ok
  log=$(mktemp) && at_exit "rm -f '$log'"
  # Most tests wait for something most of the time.
  export NEXTEST_TEST_THREADS=${NEXTEST_TEST_THREADS:-$((3 * $(nproc)))}
  # At a deadline, this script and the rest of the pipe have to outlive cargo-nextest, which then names the running tests.
  trap 'exit 143' TERM
  "${around_nextest[@]}" cargo nextest run --retries 0 --color never --no-output-indent --cargo-quiet "$@" 2>&1 |
    (trap '' TERM && tee "$log" | sed -uE "$shown_passes")
  status=${PIPESTATUS[0]}
  read -r ran ok < <(sed -En 's/^ *Summary \[.*\] ([0-9]+) tests? run: ([0-9]+) passed.*/\1 \2/p' "$log" | tail -n 1) ||
    give_up "cargo-nextest runs all tests"
  passed=$((passed + ok)) failed=$((failed + ran - ok))
  [ "$status" -eq 0 ] || [ "$ran" -gt "$ok" ] || give_up "cargo-nextest finds a test, and succeeds"
}
# Of the tests that pass, every hundredth shows the progress.
shown_passes='/^ *PASS /{ /\( *[0-9]+00\//!d }'

with_cargo() {
  local log status
  log=$(mktemp) && at_exit "rm -f '$log'"
  # Cargo refuses an option that is given twice.
  [[ " $* " == *" --tests "* ]] || set -- --tests "$@"
  cargo test --no-fail-fast "$@" 2>&1 | tee "$log"
  status=${PIPESTATUS[0]}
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

ignored_tests() { (cd "$neap_root" && tests/runner/ignored-tests); }

# run_tests_of SUITE CARGO OPTION...: runs the tests with the attribute: ignore = "needs NEED, NEED: tests/run SUITE".
run_tests_of() {
  local tests name list needs names=() expected
  tests=$(ignored_tests | sed -n "s| needs \(.*\): tests/run $1\$| \1|p" | grep .) || give_up "a test names the suite '$1'"
  while read -r name list; do
    [[ $name == *"${NEAP_TEST:-}"* ]] || continue
    IFS=, read -ra needs <<<"${list//, /,}"
    ! can_run "$name" "${needs[@]}" || names+=("$name")
  done <<<"$tests"
  [ ${#names[@]} -gt 0 ] || { [ -z "${NEAP_TEST:-}" ] || give_up "a test of '$1' has '$NEAP_TEST' in its name, and can run"; return; }
  expected=$((passed + failed + ${#names[@]}))
  run_rust_tests "${@:2}" -- --ignored "${names[@]}"
  [ $((passed + failed)) -eq "$expected" ] || give_up "each of these names selects one test: ${names[*]}"
}

# with_bed_tests PROGRAM COMMAND...: builds a test program, and appends the options that run it in the bed's network to the
# command. Its tests run one at a time, or $threads at once. After a failure, the logs of Neap follow.
with_bed_tests() {
  local failed_before=$failed host=${API_SERVER#https://} shown_passes=''
  local around_nextest=("$bed_tools/in" "$bed_name" env RUST_BACKTRACE=0 "NEAP_BED_COMMAND=$neap_bin/neap"
    "NEAP_BED_AUDIT=$AUDIT_LOG" "NEAP_BED_NODE_IP=${host%%:*}" "NEAP_BED_KUBECTL=$bed_tools/kubectl $bed_name"
    "NEAP_BED_SERVICE=$bed_tools/service $bed_name" "NEAP_BED_HELM=$bed_tools/helm $bed_name")
  local options=("${build_options[@]/#--profile/--cargo-profile}" --offline --test "$1" --profile bed --test-threads "${threads:-1}")
  need_nextest || give_up "cargo-nextest is installed"
  build_programs --bin neap --test "$1"
  # cargo-nextest reads the manifests of optional dependencies too, and a bed has no route out.
  off_the_clock cargo fetch --locked --quiet --target "$(rustc --print host-tuple)" || give_up "the dependencies are downloaded"
  "${@:2}" "${options[@]}"
  [ "$failed" -eq "$failed_before" ] || show_neap
}

# run_on_bed PROGRAM [SUITE]: runs the tests of this program that name the running suite, or the given one.
run_on_bed() { with_bed_tests "$1" run_tests_of "${2:-$NEAP_SUITE}"; }

# show_neap: prints Neap's pods and warnings, and of each pod the changes of leader and the last lines.
show_neap() {
  local pod log=$BED/pod.log kubectl=("$bed_tools/kubectl" "$bed_name" --namespace neap-system)
  "${kubectl[@]}" get pods -o wide
  "${kubectl[@]}" get events --field-selector type=Warning | tail -n 20
  for pod in $("${kubectl[@]}" get pods -o name -l 'app.kubernetes.io/name in (neap-coordinator, neap-interceptor)'); do
    echo "--- $pod"
    "${kubectl[@]}" logs --request-timeout 10s "$pod" >"$log"
    grep -E '(started|stopped) leading|fitness to lead' "$log" | tail -n 20
    # The clean-up after a failed test logs a line for each target, so the end of the log may show little else.
    grep -vE ' INFO |pollingInterval cannot slow down' "$log" | tail -n 60
    tail -n 30 "$log"
  done | cut -c 1-400
}
