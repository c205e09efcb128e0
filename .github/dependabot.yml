# The Go modules in tests/ are left out: their versions are those that Neap is tested against.
version: 2
updates:
  - package-ecosystem: cargo
    directories: [/, /tests/fuzz]
    schedule:
      interval: weekly
    ignore:
      # Its version selects a back end; see Cargo.toml.
      - dependency-name: idna_adapter
    groups:
      # They compile only in matching versions.
      kubernetes:
        patterns: [kube, kube-*, k8s-openapi]
      grpc:
        patterns: [tonic*, prost*, protox]
      others:
        update-types: [minor, patch]
        # These store or replicate data, so each gets its own review.
        exclude-patterns: [openraft*, redb, postcard]
  - package-ecosystem: github-actions
    directories: [/, /.github/actions/build-release]
    schedule:
      interval: monthly
    groups:
      actions:
        patterns: ["*"]
