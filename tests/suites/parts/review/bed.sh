# Reviews a bed without Neap, with the real cAdvisor, kube-state-metrics, Prometheus and HPA controller. Sourced after plant.sh.
# shellcheck shell=bash disable=SC2154  # lib.sh sets the variables

RISKS=(broken-metric oom-kills at-maximum throttled lint-error flapping rollout-rise)

install_monitoring() {
  "$bed_tools/image" "$BED/monitoring.tar" localhost/monitoring:test /prometheus \
    "$(command -v prometheus)" "$BED_BIN/kube-state-metrics" &&
    "$bed_tools/load" "$bed_name" "$BED/monitoring.tar" &&
    k create -f "$neap_root/tests/suites/parts/review/monitoring.yaml"
}

# "reviewer" views the cluster, and may query Prometheus. "viewer" may not query it. "tenant" views only "planted".
add_users() {
  local user
  for user in reviewer viewer tenant forwarder; do
    k create serviceaccount "$user" &&
      k config view --raw -o json | jq --arg token "$(k create token "$user")" '.users[0].user = {$token}' >"$BED/$user.kubeconfig" ||
      return
  done
  k create clusterrolebinding viewers --clusterrole view --serviceaccount default:reviewer --serviceaccount default:viewer &&
    k -n monitoring create role query --verb get --resource services/proxy &&
    k -n monitoring create rolebinding query --role query --serviceaccount default:reviewer --serviceaccount default:tenant &&
    k create clusterrolebinding forwarder --clusterrole view --serviceaccount default:forwarder &&
    k -n monitoring create role forward --verb get --resource pods/proxy,pods/portforward,services/proxy &&
    k -n monitoring create rolebinding forward --role forward --serviceaccount default:forwarder &&
    k -n planted create rolebinding tenant --clusterrole view --serviceaccount default:tenant &&
    k create clusterrole namespaces --verb list --resource namespaces &&
    k create clusterrolebinding namespaces --clusterrole namespaces --serviceaccount default:tenant
}

# review_as USER [ARGUMENT]...
review_as() { "$bed_tools/in" "$bed_name" "$neap_bin/neap" review --kubeconfig "$BED/$1.kubeconfig" "${@:2}"; }
# save_report USER [ARGUMENT]...: writes the JSON that "reports" reads.
save_report() { review_as "$@" -o json >"$BED/report.json"; }
# reports SELECTION FILTER: succeeds if a jq filter is true for a part of the report. Prints that part.
reports() {
  jq -cen "def among(\$namespace): [.workloads[] | select(.namespace == \$namespace)];
    def named(\$name): .[] | select(.name == \$name);
    input | $1 | ., ($2)" "$BED/report.json"
}
has_only_its_risk() { reports "among(\"planted\") | named(\"$1\")" "[.findings[].rule] == [\"$1\"]"; }

check_findings() {
  local risk
  check "neap review runs without being told where Prometheus is" save_report reviewer "${window[@]}" || return
  for risk in "${RISKS[@]}"; do
    check "$risk is found, and nothing else in that workload" has_only_its_risk "$risk"
    check "its twin is checked for it, and has no finding" \
      reports "among(\"healthy\") | named(\"$risk\")" ".findings == [] and all(.notChecked[]; .rule != \"$risk\")"
  done
  check "the planted workloads rank first" reports "[.workloads[:${#RISKS[@]}][].namespace]" 'unique == ["planted"]'
  check "each finding has evidence and an edit" reports '[.workloads[].findings[] | .evidence, .edit]' '. != [] and all(length > 0)'
  check "the edit for the broken metric names the missing request" \
    reports 'among("planted") | named("broken-metric").findings[0].edit' 'contains("requests.cpu of container main")'
  check "that for flapping starts from the HPA's own window" \
    reports 'among("planted") | named("flapping").findings[0].edit' 'contains("stabilizationWindowSeconds to 600")'
  check "no series is reported as missing" reports '[.workloads[].notChecked[].cause] | unique' 'all(contains("Prometheus") | not)'
  check "minutes of history shrink no request" \
    reports . '.totals.oversized == {cores: 0, gib: 0} and all(among("healthy")[]; any(.notChecked[]; .rule == "oversized"))'

  check "the table names the workloads" succeeds_with planted.*flapping review_as reviewer "${window[@]}" --html "$BED/report.html"
  check "the page has charts" grep -q '<svg' "$BED/report.html"
  check "the details name the limit that throttles" succeeds_with 30m review_as reviewer planted/throttled "${window[@]}"

  check "it runs with the default of a week" save_report reviewer || return
  check "no twin has a finding, or passes as checked" \
    reports 'among("healthy")' '. != [] and all(.findings == [] and any(.notChecked[]; .rule == "oom-kills"))'
}

# time_review NAME USER: saves the report, and prints how long that took.
time_review() {
  local began=$EPOCHREALTIME
  check "$1: there is a report" save_report "$2" "${window[@]}" || return
  awk -v name="$1" -v began="$began" -v now="$EPOCHREALTIME" 'BEGIN { printf "figure %s %.1f s\n", name, now - began }'
}

# As on EKS, a firewall drops the API server's packets to Prometheus. "forwarder" may use the proxy and a port-forward.
check_blocked_port() {
  local has_all_risks="[.workloads[].findings[].rule] | length == ${#RISKS[@]}"
  time_review review_through_proxy forwarder
  check "a firewall blocks the port" nsenter --net="$NETNS" nft --file "$bed_tools/platforms/blocked-port.nft" || return
  time_review review_behind_firewall forwarder
  check "it has all risks" reports . "$has_all_risks"
  check "neap simulate finds the same way" succeeds_with replica-seconds simulate_as forwarder
  check "a user who may not forward a port gets a report" save_report reviewer "${window[@]}"
  check "it has the command for that" reports .notChecked 'any(contains("kubectl -n monitoring port-forward service/prometheus-operated"))'
  nsenter --net="$NETNS" nft delete table ip platform
}

# simulate_as USER: the trigger's address works only inside the cluster.
simulate_as() {
  jq -n '{apiVersion: "keda.sh/v1alpha1", kind: "ScaledObject", metadata: {name: "web"}, spec: {scaleTargetRef: {name: "web"}, triggers: [
    {type: "prometheus", metadata: {serverAddress: "http://prometheus-operated.monitoring.svc:9090", query: "sum(up)", threshold: "1"}}]}}' |
    "$bed_tools/in" "$bed_name" "$neap_bin/neap" simulate -f - --load prometheus --since 3m --kubeconfig "$BED/$1.kubeconfig"
}

check_forbidden_namespace() {
  check "a user who may view one namespace gets a report" \
    save_report tenant "${window[@]}" --prometheus monitoring/prometheus-operated:9090 || return
  check "it has the risks of that namespace" reports '[.workloads[].findings[].rule]' "length == ${#RISKS[@]}"
  check "one line names the forbidden ones as not checked" reports .notChecked 'length == 1 and any(test("forbidden: .*healthy"))'
}

# check_objects_alone SITUATION USER CAUSE
check_objects_alone() {
  local risk
  check "$1, there is a report" save_report "$2" "${window[@]}" || return
  check "it gives the cause" reports '[.. | .notChecked? | arrays | .[] | .cause? // .] | unique' "any(test(\"$3\"; \"i\"))"
  for risk in broken-metric at-maximum lint-error; do
    check "the objects alone show $risk" has_only_its_risk "$risk"
  done
  for risk in oom-kills throttled flapping rollout-rise; do
    check "$risk is not checked" reports "among(\"planted\") | named(\"$risk\")" "any(.notChecked[]; .rule == \"$risk\")"
  done
  check "the twins have no finding" reports 'among("healthy")' '. != [] and all(.findings == [])'
}

# The log has writes, also refused ones, and reads of Secrets.
audited_requests() {
  jq -r 'select(.user.username // "" | startswith("system:serviceaccount:default:")) | "\(.verb) \(.requestURI)"' "$AUDIT_LOG"
}
check_audit_log() {
  check "the audit log has no write of these users, and no read of a Secret" succeeds_without . audited_requests
  k --kubeconfig "$BED/reviewer.kubeconfig" create configmap control &>/dev/null
  check "it would have shown an attempt" soon succeeds_with '^create .*/configmaps' audited_requests
}

review_bed() {
  local began window
  build_for_bed metrics-server kube-state-metrics
  build_programs --bin neap --bin neap-workload
  tune_metrics_server
  at_exit stop_background
  { install_metrics_server && install_monitoring; } >/dev/null || give_up "the monitoring is installed"
  check "the workloads run" create_workloads || return
  check "the users have their roles" add_users || return
  # The review rounds its window to whole steps, so that may begin two steps earlier.
  check "Prometheus has scraped cAdvisor and kube-state-metrics for 30 s" soon is_recorded \
    'container_cpu_cfs_periods_total offset 30s and on (namespace) kube_horizontalpodautoscaler_status_condition offset 30s' || return

  began=$EPOCHSECONDS
  plant_risks
  window=(--since "$((EPOCHSECONDS - began))s" --until "$EPOCHSECONDS" --step 15s)
  review_as reviewer "${window[@]}"

  check_findings
  check_forbidden_namespace
  check_blocked_port
  check_objects_alone "without the permission to query Prometheus" viewer services/proxy
  k -n monitoring delete service prometheus-operated >/dev/null
  check_objects_alone "without Prometheus" reviewer 'no Prometheus'
  check_audit_log
}
