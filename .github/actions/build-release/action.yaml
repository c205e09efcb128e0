name: build-release
description: Builds a release for amd64 and arm64 into target/dist, and starts its programs. Pushes nothing.
inputs:
  version:
    description: The default is the version of the checkout
runs:
  using: composite
  steps:
    - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
      with:
        environment-file: charts/images/tools.yaml
        create-args: kubernetes-helm=3.19.0
    - name: Install the compilers and QEMU
      shell: bash
      run: |
        rustup toolchain install 1.100.1 --profile minimal --target aarch64-unknown-linux-gnu
        rustup default 1.100.1
        sudo apt-get update
        sudo apt-get install --yes gcc-aarch64-linux-gnu libc6-dev-arm64-cross qemu-user
    - name: Build
      shell: bash -leo pipefail {0}
      env:
        VERSION: ${{ inputs.version }}
      run: charts/release ${VERSION:+--version "$VERSION"}
