# Tests each tag like v1.2.3. If all passes, it publishes a release. docs/internals/release.md lists the settings.
name: release
on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+*"]
permissions:
  contents: read
jobs:
  version:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - name: Compare the tag with Cargo.toml
        run: |
          source charts/images/lib.sh
          expected=v$(workspace_version)
          [[ $GITHUB_REF_NAME == "$expected" || $GITHUB_REF_NAME == "$expected"-* ]] ||
            die "the tag is $GITHUB_REF_NAME; Cargo.toml allows $expected, or a candidate such as $expected-rc.1"

  ci:
    needs: version
    uses: ./.github/workflows/test.yaml
    with:
      command: .ci/run

  newest-kubernetes:
    needs: version
    uses: ./.github/workflows/test.yaml
    with:
      command: .ci/run
      kubernetes: newest

  nightly:
    needs: version
    uses: ./.github/workflows/nightly.yaml

  release:
    needs: [ci, newest-kubernetes, nightly]
    permissions:
      contents: write
    # The archive of neap needs the glibc of this system or a later one.
    runs-on: ubuntu-24.04
    defaults:
      run:
        shell: bash -leo pipefail {0}
    env:
      REGISTRY: ${{ vars.REGISTRY }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      # Build scripts of dependencies run here, before any credential is there.
      - uses: ./.github/actions/build-release
        with:
          version: ${{ github.ref_name }}
      - name: Log in to the registry
        if: vars.REGISTRY
        env:
          REGISTRY_USER: ${{ secrets.REGISTRY_USER }}
          REGISTRY_PASSWORD: ${{ secrets.REGISTRY_PASSWORD }}
        run: crane auth login "${REGISTRY%%/*}" --username "$REGISTRY_USER" --password-stdin <<<"$REGISTRY_PASSWORD"
      - name: Sign and push
        env:
          COSIGN_PRIVATE_KEY: ${{ secrets.COSIGN_PRIVATE_KEY }}
          COSIGN_PASSWORD: ${{ secrets.COSIGN_PASSWORD }}
        run: >-
          charts/release --version "$GITHUB_REF_NAME"
          --runbook "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME/docs/runbook.md"
          ${REGISTRY:+--registry "$REGISTRY"} ${COSIGN_PRIVATE_KEY:+--key env://COSIGN_PRIVATE_KEY}
      - name: Attach the files
        env:
          GH_TOKEN: ${{ github.token }}
        run: gh release create "$GITHUB_REF_NAME" --verify-tag --prerelease=${{ contains(github.ref_name, '-') }} --generate-notes target/dist/neap-* target/dist/SHA256SUMS*
