# Shared by the checks of the week and by tests/load/review. Sourced, not run.
# shellcheck shell=bash source=tests/suites/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../../../lib.sh"
. "$neap_root/tests/suites/api.sh"
. "$neap_root/tests/servers/install.sh"

week=$neap_root/tests/suites/parts/review/week

# python_on_bed PROGRAM [ARGUMENT]...: runs a program beside an API server that starts no pods.
python_on_bed() {
  . "$neap_root/tests/triggers/sources/prometheus/install.sh" || give_up "Prometheus is installed"
  from_debian_13 victoria-metrics 1.112 victoria-metrics || give_up "VictoriaMetrics is installed"
  build_programs --bin neap
  "$bed_tools/service" "$bed_name" kill control kube-controller-manager || give_up "the controllers stop"
  { k create -f "$neap_root/charts/neap/charts/neap-crds/crds/keda.sh_scaledobjects.yaml" -f "$week/definitions.yaml" &&
    k wait --for condition=Established crd --all; } >/dev/null || give_up "the custom resources are served"
  run_python "$@"
}

# run_python PROGRAM [ARGUMENT]...: runs it in the network of the bed.
run_python() {
  env "NEAP=$neap_bin/neap" "BED=$BED" "BED_BIN=$BED_BIN" "KUBECONFIG=$KUBECONFIG" nsenter --net="$NETNS" python3 -Bu "$@"
}
