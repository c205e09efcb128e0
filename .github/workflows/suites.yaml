# Runs each suite of a list as a job of its own, for the other workflows.
name: suites
on:
  workflow_call:
    inputs:
      list:
        description: The option of tests/run that prints the suites
        type: string
        required: true
      run:
        description: The command that runs one of them
        type: string
        required: true
permissions:
  contents: read
jobs:
  list:
    runs-on: ubuntu-24.04
    outputs:
      suites: ${{ steps.list.outputs.suites }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - id: list
        shell: bash
        env:
          LIST: ${{ inputs.list }}
        run: |
          rustup default "$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)"
          suites=$(tests/run "$LIST" | jq -cnR '[inputs]')
          # Only the list of stale suites may be empty. Otherwise a release would pass without its tests.
          [ "$suites" != '[]' ] || [ "$LIST" = --stale ]
          echo "suites=$suites" >>"$GITHUB_OUTPUT"

  suite:
    needs: list
    # An empty matrix is an error.
    if: needs.list.outputs.suites != '[]'
    strategy:
      fail-fast: false
      matrix:
        name: ${{ fromJSON(needs.list.outputs.suites) }}
    uses: ./.github/workflows/test.yaml
    with:
      command: ${{ inputs.run }} ${{ matrix.name }}
