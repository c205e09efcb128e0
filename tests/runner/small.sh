# What tests/run does without an argument. Sourced by it, after jobs.sh.
# shellcheck shell=bash

run_small() {
  # A first build is shorter and smaller without the state for incremental ones.
  export CARGO_INCREMENTAL=${CARGO_INCREMENTAL:-0}
  run_alone product
  ! grep -qx 'FAIL  Neap builds' "$(log_of product)" || give_up "the quickstart needs Neap's build"
  run_alone 'quickstart --product'
}

name_larger_sizes() {
  printf '\n=== left out\n'
  {
    echo "tests/run --ci adds the Rust tests that need a server or root, the doc tests, the tests of the test tools, and the suites" \
      "$(rows order | cut -d'|' -f1 | grep -vxE 'setup|unit|quickstart' | paste -sd, | sed 's/,/, /g')."
    echo "tests/run --all also adds the long suites. tests/run --list describes each."
  } | fold -sw 110
}
