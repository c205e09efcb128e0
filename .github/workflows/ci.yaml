name: ci
on:
  pull_request:
  push:
    branches: [main]
permissions:
  contents: read
concurrency:
  group: ci-${{ github.event.pull_request.number || github.sha }}
  cancel-in-progress: true
jobs:
  ci:
    uses: ./.github/workflows/test.yaml
    with:
      command: .ci/run
      # Enough for two cores and an empty cache.
      minutes: 180

  stale:
    uses: ./.github/workflows/suites.yaml
    with:
      list: --stale
      run: .ci/run

  # The jobs of the stale suites differ in each run, and a skipped job counts as passed. So this is the check to require.
  passed:
    needs: [ci, stale]
    if: always()
    runs-on: ubuntu-24.04
    steps:
      - run: test "${{ needs.ci.result }} ${{ needs.stale.result }}" = "success success"
