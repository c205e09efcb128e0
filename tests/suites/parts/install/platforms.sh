# What neap doctor has to say on each kind of bed. Sourced after readme.sh.
# shellcheck shell=bash disable=SC2034,SC2154  # the suite uses and sets the variables

# doctor_fails PATTERN: succeeds if neap doctor fails, and its output matches as one line.
doctor_fails() { script_fails_with "$1" 'target/dist/neap doctor'; }

check_doctor_beforehand() {
  case $1 in
    plain) check "neap doctor finds no problem" run_neap doctor ;;
    oldest)
      check "the bed runs the oldest version that the chart allows" holds /version \
        "\"\(.major).\(.minor)\" == \"$(sed -n 's/^kubeVersion: ">=\([0-9]*\.[0-9]*\).*/\1/p' "$neap_root/charts/neap/Chart.yaml")\""
      check "neap doctor finds no problem" run_neap doctor
      ;;
    gke) check "neap doctor names the quota that the priority classes need" prints 'priority.*[qQ]uota|[qQ]uota.*priority' run_neap doctor ;;
    openshift) check "neap doctor names the assigned users" doctor_fails 'assignedUsers' ;;
    autopilot) check "neap doctor names the refusal of the agent" doctor_fails 'not allowed in Autopilot.*enabled' ;;
    talos) check "neap doctor names Pod Security, and the label" doctor_fails 'baseline.*pod-security.kubernetes.io/enforce=privileged' ;;
    blocked-port) check "neap doctor names the blocked port" doctor_fails '9702' ;;
  esac
}

firewall() { nsenter --net="$NETNS" nft "$@"; }

# Problems that arise after the install.
check_doctor_afterwards() {
  local label=pod-security.kubernetes.io/enforce
  case $1 in
    talos)
      k label namespace neap $label- >/dev/null 2>&1
      k --namespace neap delete pods --selector app.kubernetes.io/name=neap-agent >/dev/null
      check "without the label, neap doctor says why there is no agent" soon doctor_fails 'neap-agent.*violates PodSecurity'
      k label namespace neap $label=privileged >/dev/null
      # The controller waits longer after each refusal. A change makes it try at once.
      k --namespace neap rollout restart daemonset/neap-agent >/dev/null 2>&1
      ;;
    blocked-port)
      firewall add table ip closed
      firewall add chain ip closed output '{ type filter hook output priority filter; }'
      firewall add rule ip closed output meta skgid 6443 ct direction original ip daddr 10.244.0.0/16 drop
      check "with all ports of pods blocked, neap status works through a port-forward" prints '"name": *"neap-coordinator-' run_neap status -o json
      check "neap doctor names the webhook and the firewall" doctor_fails 'webhook.*firewall'
      firewall delete table ip closed
      ;;
  esac
  check "neap doctor finds no problem" soon run_neap doctor
}
