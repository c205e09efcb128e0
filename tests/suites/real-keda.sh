# The KEDA in the folder NEAP_KEDA, for tests that compare Neap with it. Sourced after lib.sh.
# shellcheck shell=bash

# find_keda: sets keda_programs, keda_chart and keda_version, or explains what the folder lacks.
find_keda() {
  local program problems=()
  if [ -d "${NEAP_KEDA:-}" ]; then
    keda_programs=$(realpath "$NEAP_KEDA")
    keda_chart=$keda_programs/chart
    for program in keda keda-adapter keda-admission-webhooks; do
      [[ -f $keda_programs/$program && -x $keda_programs/$program ]] || problems+=("has no executable file '$program'")
    done
    keda_version=$(sed -n 's/^version: *//p' "$keda_chart/Chart.yaml" 2>/dev/null) && [ -n "$keda_version" ] ||
      problems+=("has no chart/Chart.yaml with a version")
  else
    problems=("is no folder")
  fi
  [ ${#problems[@]} -gt 0 ] || return 0
  cat >&2 <<HELP
NEAP_KEDA is '${NEAP_KEDA:-}', which
$(printf '  %s\n' "${problems[@]}")
It has to be a folder with these parts of one release of KEDA, such as 2.20.2:
  keda                      the file /keda of the image keda
  keda-adapter              the file /keda-adapter of the image keda-metrics-apiserver
  keda-admission-webhooks   the file /keda-admission-webhooks of the image keda-admission-webhooks
  chart/                    the Helm chart keda, unpacked
HELP
  return 1
}

# load_keda: gives the bed the images that KEDA's chart names.
load_keda() {
  local program image
  while read -r program image; do
    "$bed_tools/image" "$BED/keda.tar" "ghcr.io/kedacore/$image:$keda_version" "/$program" "$program=$keda_programs/$program" || return
    "$bed_tools/load" "$bed_name" "$BED/keda.tar" || return
  done <<'LIST'
keda keda
keda-adapter keda-metrics-apiserver
keda-admission-webhooks keda-admission-webhooks
LIST
}

# For comparisons: the arguments of the bed and of KEDA's chart, and whether tune_keda has changed them.
keda_bed=() keda_values=() is_tuned=

# tune_keda: selects an HPA controller that syncs every second, and lifts the limits that would then slow KEDA down.
# shellcheck disable=SC2034  # the comparisons read the variables
tune_keda() {
  is_tuned=1
  keda_bed=(--arg kube-controller-manager=--horizontal-pod-autoscaler-sync-period=1s)
  keda_values=(--set=extraArgs.{keda,metricsAdapter}.kube-api-{qps,burst}=300)
}

# install_compared_keda: installs the operator and the metrics adapter.
install_compared_keda() {
  load_keda >/dev/null &&
    "$bed_tools/helm" "$bed_name" install keda "$keda_chart" --namespace keda --create-namespace --set image.pullPolicy=Never \
      --set webhooks.enabled=false "${keda_values[@]}" --wait >/dev/null
}
