# Runs one test command on Debian, for the other workflows.
name: test
on:
  workflow_call:
    inputs:
      command:
        type: string
        required: true
      kubernetes:
        description: The test bed's version of Kubernetes
        type: string
      minutes:
        type: number
        default: 360
permissions:
  contents: read
jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ inputs.minutes }}
    env:
      CACHED_FOLDERS: |
        ~/.cache/neap/bed
        ~/.cache/neap/target/debug
      IMAGE: rust:1.100-bookworm
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          # The tests build the releases.
          fetch-depth: 0
          persist-credentials: false
      - name: Make room for the builds
        run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet /usr/local/.ghcup
      # Without restore-keys: Cargo never deletes old builds, so the cache would grow with each new dependency.
      - id: cache
        uses: actions/cache/restore@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        with:
          path: ${{ env.CACHED_FOLDERS }}
          key: ${{ env.IMAGE }}-${{ hashFiles('Cargo.lock', 'Cargo.toml', '.cargo/config.toml', 'tests/bed/build', 'tests/bed/lib.sh', 'tests/bed/**/go.sum', 'tests/bed/**/*.go') }}
      # The tests install Debian's packages. Test beds need namespaces, cgroups, and a /tmp that is no overlay.
      - name: ${{ inputs.command }}
        env:
          COMMAND: ${{ inputs.command }}
          NEAP_KUBERNETES: ${{ inputs.kubernetes }}
        run: |
          sudo modprobe --all br_netfilter overlay
          mkdir -p ~/.cache/neap
          docker run --rm --init --privileged --cgroupns host --volume /tmp --volume /dev:/dev --volume /lib/modules:/lib/modules:ro \
            --volume "$PWD:/neap" --workdir /neap --env CI --env NEAP_KUBERNETES --env CARGO_INCREMENTAL=0 \
            --volume "$HOME/.cache/neap:/root/.cache/neap" "$IMAGE" bash -c "git config --system safe.directory /neap && $COMMAND"
      # Only main's cache is shared with other branches. Neap's own crates are built again in each new checkout.
      - id: prune
        name: Keep only the builds of dependencies
        if: inputs.command == '.ci/run' && github.event_name == 'push' && github.ref == 'refs/heads/main' && steps.cache.outputs.cache-hit != 'true'
        run: |
          sudo chown -R "$USER" ~/.cache/neap
          cd ~/.cache/neap/target/debug
          rm -rf examples incremental build/neap*
          find . -maxdepth 1 -type f -executable -delete
      - if: steps.prune.outcome == 'success'
        uses: actions/cache/save@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        with:
          path: ${{ env.CACHED_FOLDERS }}
          key: ${{ steps.cache.outputs.cache-primary-key }}
