# The API server and the webhook accept each manifest of the manual outside docs/triggers, and find no unknown field.
# shellcheck shell=bash disable=SC2154  # run_step sets $ns

# is_accepted FILE: tries a manifest in the step's namespace. Pod Security only warns of the pods in templates.
is_accepted() {
  sed -E "/^metadata: \{/s/namespace: [a-z-]+/namespace: $ns/; s/^  namespace: .*/  namespace: $ns/" "$1" |
    k -n "$ns" create --dry-run=server --validate=strict -f -
}

step_manifests() {
  local file group
  mkdir -p "$BED/manifests"
  check "the manual has manifests" python3 -B "$neap_root/tests/manual" manifests "$neap_root" "$BED/manifests" || return
  # The API server admits everything while it cannot reach the webhook.
  check "the webhook is in effect" soon prints denied add_with_idle_count 5 --dry-run=server || return
  for file in "$BED"/manifests/*; do
    group=$(sed -En 's,^apiVersion: (cert-manager\.io|gateway\.networking\.k8s\.io)/.*,\1,p' "$file" | sed -n 1p)
    if [ -n "$group" ]; then
      leave_out "manifests of $group" "the bed lacks the CRDs for ${file##*/}"
    else
      check "the manifest at ${file##*/} is valid" is_accepted "$file"
    fi
  done
}
