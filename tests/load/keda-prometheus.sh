# Runs a load program on one bed, first with KEDA and a real Prometheus, then with Neap. Sourced by a script with "set -e".
#
# Both have their default settings, and Prometheus scrapes every 15 s. After tune_keda, it does so every second. They take
# turns because Neap writes nothing while KEDA runs. AUTOSCALERS=neap or AUTOSCALERS=keda leaves out the other one.
# shellcheck shell=bash disable=SC2154  # tests/build.sh sets neap_bin
# shellcheck source=tests/suites/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../suites/lib.sh"
# shellcheck source=tests/suites/api.sh
. "$neap_root/tests/suites/api.sh"
# shellcheck source=tests/suites/real-keda.sh
. "$neap_root/tests/suites/real-keda.sh"

# The namespace that the programs use with KEDA.
SCRAPED=keda-prometheus

# Debian's Prometheus cannot ask Kubernetes for pods, so it gets them in a file. It applies changes every 5 s either way.
list_pods() {
  while sleep 1; do
    api "/api/v1/namespaces/$SCRAPED/pods?fieldSelector=status.phase=Running" |
      jq '[.items[] | select(.status.podIP) | {targets: ["\(.status.podIP):8000"], labels: {pod: .metadata.name}}]' \
        >"$BED/pods.next" || continue
    cmp -s "$BED/pods.next" "$BED/prometheus/pods.json" || mv "$BED/pods.next" "$BED/prometheus/pods.json"
  done
}

start_prometheus() {
  local interval=15s
  [ -z "$is_tuned" ] || interval=1s
  export PROMETHEUS
  PROMETHEUS=http://$(host_address):9090
  mkdir "$BED/prometheus"
  cat >"$BED/prometheus/config.yaml" <<YAML
global: {scrape_interval: $interval}
scrape_configs: [{job_name: pods, file_sd_configs: [{files: [pods.json], refresh_interval: 5s}]}]
YAML
  in_background list_pods
  in_background nsenter --net="$NETNS" prometheus --config.file "$BED/prometheus/config.yaml" --log.level warn \
    --storage.tsdb.path "$BED/prometheus/data" --web.listen-address "${PROMETHEUS#http://}"
  soon nsenter --net="$NETNS" curl -fsS --noproxy '*' "$PROMETHEUS/-/ready"
}

start_keda() {
  "$bed_tools/image" "$BED/workload.tar" localhost/neap-workload:test /neap-workload "$neap_bin/neap-workload"
  "$bed_tools/load" "$bed_name" "$BED/workload.tar" >/dev/null
  start_prometheus
  install_compared_keda
}

stop_keda() {
  # Only KEDA removes its finalizers.
  k -n $SCRAPED delete scaledobjects --all --timeout 120s >/dev/null
  k -n $SCRAPED delete deployments --all --wait=false >/dev/null
  stop_background || true
  "$bed_tools/helm" "$bed_name" uninstall keda --namespace keda --wait >/dev/null
  k -n keda delete leases --all >/dev/null
}

# take_turn PROGRAM AUTOSCALER [ARGUMENT]...: after a failure, the other autoscaler still gets its turn.
take_turn() {
  local namespace=neap-system workload=statefulset/neap-coordinator
  echo "$2, at a load of $(cut -d' ' -f1-3 /proc/loadavg) of $(nproc) processors"
  NEAP_BED_AUDIT=$AUDIT_LOG "$bed_tools/in" "$bed_name" "$neap_bin/load" "$@" | tee -a "$BED/figures" && return
  failed=$((failed + 1))
  [ "$2" = neap ] || namespace=keda workload=deployment/keda-operator
  k -n $namespace logs $workload --tail 30 || true
}

# take_turns PROGRAM [ARGUMENT]...: the program gets "keda" or "neap" before the arguments. Fails if a turn fails.
take_turns() {
  local autoscalers=${AUTOSCALERS:-keda neap}
  [[ $autoscalers =~ ^(keda|neap|keda\ neap)$ ]] || { echo "AUTOSCALERS is '$autoscalers'; allowed are keda and neap"; return 1; }
  need_packages jq:jq prometheus:prometheus
  [ "$autoscalers" = neap ] || find_keda
  build_programs --bins
  use_own_bed "$1" "${keda_bed[@]}"
  at_exit 'stop_background || true'
  if [ "$autoscalers" != neap ]; then
    start_keda
    take_turn "$1" keda "${@:2}"
    stop_keda
  fi
  if [ "$autoscalers" != keda ]; then
    "$bed_tools/install" "$bed_name" >/dev/null
    take_turn "$1" neap "${@:2}"
  fi
  [ "$failed" -eq 0 ]
}

# derive NAME UNIT FIGURE [DIVISOR]: prints a figure of the turns under another name, or the ratio of two. Prints nothing
# if one of them was not measured.
derive() {
  awk -v name="$1" -v unit="$2" -v figure="$3" -v divisor="${4:-}" '
    $1 == "figure" { value[$2] = $3 }
    END {
      value[""] = 1
      if (figure in value && value[divisor] > 0) printf "figure %s %.2f %s\n", name, value[figure] / value[divisor], unit
    }' "$BED/figures"
}
