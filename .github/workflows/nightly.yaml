# What takes too long for a pull request, or can fail without a change. A release runs it too.
name: nightly
on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:
  workflow_call:
permissions:
  contents: read
jobs:
  every:
    uses: ./.github/workflows/suites.yaml
    with:
      list: --list=extra
      # Without --ci, a suite has longer series and new inputs.
      run: CARGO_TARGET_DIR=~/.cache/neap/target tests/run

  without-root:
    uses: ./.github/workflows/test.yaml
    with:
      command: useradd --create-home newcomer && cp -a . /tmp/neap && chown -R newcomer /tmp/neap && runuser -u newcomer /tmp/neap/tests/run

  install-release:
    uses: ./.github/workflows/test.yaml
    with:
      command: tests/run install --release --plain

  build-release:
    # For a tag, release.yaml does this itself.
    if: github.ref_type != 'tag'
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: ./.github/actions/build-release

  advisories:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
        with:
          environment-name: advisories
          create-args: cargo-deny=0.19.0
      - shell: bash -leo pipefail {0}
        run: cargo deny --locked check advisories
