# Chooses the suites of tests/suites/extra on which CI spends its spare time. Sourced by tests/run, after jobs.sh.
# shellcheck shell=bash disable=SC2154  # tests/run sets the variables

# CI should end within 90 minutes, and estimates can be wrong.
last_minute=${NEAP_LAST_MINUTE:-65}
[[ $last_minute =~ ^(0|[1-9][0-9]*)$ ]] || { echo "NEAP_LAST_MINUTE is '$last_minute'; it must be a number of minutes" >&2; exit 2; }
RECENT_COMMITS=20
# A suite that hangs is stopped this long after the last minute, so that CI has time to print its processes and the summary.
GRACE_MINUTES=20

without_peers() { rows extra | awk -F'|' '$3 !~ /keda/'; }
fits() { ((SECONDS + 60 * $1 <= 60 * last_minute)); }
run_with_deadline() { run_alone "$1" $((60 * (last_minute + GRACE_MINUTES) - SECONDS)); }

# Prints the commit after which changes count: NEAP_BASE, if the checkout has it.
base_commit() {
  git rev-parse --quiet --verify "${NEAP_BASE:-none}^{commit}" ||
    git rev-list --first-parent --max-count $((RECENT_COMMITS + 1)) HEAD | tail -n 1
}

# changed_suites BASE: prints "JOB|MINUTES" for each suite whose paths, or whose own file, have changed.
changed_suites() {
  local job minutes patterns paths
  without_peers | while IFS='|' read -r job minutes _ patterns; do
    read -ra paths <<<"$patterns"
    git diff --quiet "$1" HEAD -- "${paths[@]}" "tests/suites/${job%% *}" || echo "$job|$minutes"
  done
}

# Prints one of the suites that fit. CI keeps nothing between runs, so the number of commits says whose turn it is.
suite_in_rotation() {
  local job minutes candidates=()
  while IFS='|' read -r job minutes _; do
    ! fits "$minutes" || candidates+=("$job")
  done < <(without_peers)
  [ ${#candidates[@]} -eq 0 ] || echo "${candidates[$(git rev-list --count HEAD) % ${#candidates[@]}]}"
}

# Runs the changed suites that fit, or else one in rotation. Then names all others.
run_extra() {
  local job minutes has_run=''
  local -A reasons=()
  while IFS='|' read -r job minutes; do
    if fits "$minutes"; then
      run_with_deadline "$job"
      has_run=1
    else
      reasons[$job]="ITS PATHS HAVE CHANGED, but its $minutes minutes would end after minute $last_minute"
    fi
  done < <(changed_suites "$(base_commit)")
  if [ -z "$has_run" ]; then
    job=$(suite_in_rotation)
    [ -z "$job" ] || run_with_deadline "$job"
  fi

  printf '\n=== left out\n'
  while IFS='|' read -r job _; do
    [ -n "${ended[$job]:-}" ] || echo "tests/run $job${reasons[$job]:+: ${reasons[$job]}}"
  done < <(rows extra)
}
