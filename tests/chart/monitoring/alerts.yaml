# Each alert fires for its cause, and none fires in a healthy cluster.
#
#   exported   the series of each pod, before Prometheus adds labels: a constant, or one value per minute as in promtool.
#              POD@WORD is a pod of the same name at another address
#   firing     all alerts that fire in that minute. With "of", an alert also has the labels that Prometheus gives that pod
- name: nothing fires while all is well
  exported:
    neap-coordinator-0:
      neap_leader: 1
      neap_raft_is_leader: 1
      neap_raft_members: 3
      neap_raft_voters: 3
      neap_raft_voters_heard: 3
      # Two nodes were removed, but the leader still remembers them.
      neap_nodes: 7
      neap_nodes_fresh: 5
      neap_nodes_silent: 0
      neap_pods_without_agent: 0
      neap_targets_without_signal: 0
      neap_watch_age_seconds{resource="pods"}: 70
      neap_targets_contested: 0
      neap_scaled_objects_deleting: 0x24 1 0x40
      neap_targets_scale_down_held: 0
      neap_targets_paused: 0
      neap_scale_writes_total{result="throttled"}: 4
      neap_certificate_not_after_timestamp_seconds{of="coordinator"}: 2592000
      kube_horizontalpodautoscaler_status_desired_replicas{namespace="shop", horizontalpodautoscaler="keda-hpa-web"}: 9
      kube_horizontalpodautoscaler_spec_min_replicas{namespace="shop", horizontalpodautoscaler="keda-hpa-web"}: 1
      kube_horizontalpodautoscaler_spec_max_replicas{namespace="shop", horizontalpodautoscaler="keda-hpa-web"}: 10
      neap_adopted_hpa{namespace="shop", hpa="web"}: 1
    neap-coordinator-1:
      neap_leader: 0
      neap_raft_is_leader: 0
      neap_raft_members: 3
      neap_raft_voters: 3
      neap_raft_voters_heard: 2
      # It still has these from its time as the leader.
      neap_targets_contested: 1
      neap_nodes_silent: 5
      neap_targets_without_signal: 1
      neap_adoption_refused{namespace="shop", hpa="web"}: 1
      neap_adopted_hpa_failing{namespace="shop", hpa="web"}: 1
  firing: {25: [], 65: []}

- name: one replica alone is a quorum
  exported:
    neap-coordinator-0: {neap_leader: 1, neap_raft_members: 1, neap_raft_voters: 1, neap_raft_voters_heard: 1}
  firing: {20: []}

- name: each fires for its cause
  exported:
    neap-coordinator-0:
      neap_leader: 1
      neap_nodes_silent: 1
      neap_targets_without_signal: 2
      neap_targets_contested: 1
      neap_scaled_objects_deleting: 3
      neap_targets_scale_down_held: 12
      neap_scale_writes_total{result="throttled"}: 0+4x20
      neap_certificate_not_after_timestamp_seconds{of="authority"}: 500000
    neap-coordinator-1:
      neap_watch_age_seconds{resource="pods"}: 0+60x20
  firing:
    20:
      - &agents_missing
        alert: NeapAgentsMissing
        of: neap-coordinator-0
        labels: {severity: warning}
        says: 1 nodes or pods of scaled workloads have no reporting agent. These pods are not measured.
      - alert: NeapSignalsStale
        of: neap-coordinator-0
        labels: {severity: warning}
        says: 2 workloads have a trigger without a value. They are not scaled down.
      - alert: NeapWatchStale
        of: neap-coordinator-1
        labels: {severity: warning, resource: pods}
        says: neap-coordinator-1 has not been able to read pods for 20m 0s. While it leads, workloads that depend on them are not scaled down.
      - alert: NeapTargetContested
        of: neap-coordinator-0
        labels: {severity: warning}
        says: Another client keeps changing the replicas of 1 workloads. Neap writes them at most once in 15 s.
      - alert: NeapScaleDownHeld
        of: neap-coordinator-0
        labels: {severity: warning}
        says: Most workloads of a metrics server became inactive at the same time. Neap keeps the replicas of 12 workloads for at most an hour.
      - alert: NeapApiThrottled
        of: neap-coordinator-0
        labels: {severity: warning, result: throttled}
        says: The API server answered 20 scale writes of neap-coordinator-0 with 429 in the last 5 minutes. They are delayed.
      - alert: NeapCertificateExpires
        of: neap-coordinator-0
        labels: {severity: critical, of: authority}
        says: The certificate of the authority on neap-coordinator-0 expires in 5d 18h 33m 20s and was not renewed.
      - alert: NeapDeletionBlocked
        of: neap-coordinator-0
        labels: {severity: critical}
        says: 3 ScaledObjects are being deleted. If their CustomResourceDefinition is being deleted, all of them will be lost.

- name: rolling updates and two crashes are not repeated elections
  exported:
    neap-coordinator-0:
      neap_leader: 1
      <<: &updated
        neap_raft_elections_total{cause="hand_over"}: 0+1x20
        neap_raft_elections_total{cause="stopped"}: 0x4 1x4 2x10
    neap-coordinator-1: *updated
  firing: {20: []}

- name: elections are blamed on the coordinator that was slow, for an hour
  exported:
    neap-coordinator-0:
      neap_leader: 1
      neap_raft_elections_total{cause="network"}: 0x4 1 2 3x70
    neap-coordinator-1:
      neap_raft_elections_total{cause="cpu"}: 0x4 1 2 3x70
      neap_raft_elections_total{cause="disk"}: 0
  firing:
    6: []
    10:
      - alert: NeapRepeatedElections
        labels: {severity: warning, namespace: neap, cause: cpu}
        says: 'There were three or more elections in the last hour, and each delays scaling. Likely cause: cpu.'
    70: []

- name: elections of different causes add up
  exported:
    neap-coordinator-0:
      neap_leader: 1
      neap_raft_elections_total{cause="cpu"}: 0
      neap_raft_elections_total{cause="network"}: 0x4 2x10
      neap_raft_elections_total{cause="stopped"}: 0x4 1x10
  firing:
    10:
      - alert: NeapRepeatedElections
        labels: {severity: warning, namespace: neap, cause: network}
        says: 'There were three or more elections in the last hour, and each delays scaling. Likely cause: network.'
      - alert: NeapRepeatedElections
        labels: {severity: warning, namespace: neap, cause: stopped}
        says: 'There were three or more elections in the last hour, and each delays scaling. Likely cause: stopped.'

- name: the elections of a pod add up with those of the pod that it has replaced
  exported:
    neap-coordinator-0@former:
      neap_raft_elections_total{cause="stopped"}: 0x4 2x5 stale
    neap-coordinator-0:
      neap_leader: 1
      neap_raft_elections_total{cause="stopped"}: _x12 0x4 1x10
  firing:
    15: []
    22:
      - alert: NeapRepeatedElections
        labels: {severity: warning, namespace: neap, cause: stopped}
        says: 'There were three or more elections in the last hour, and each delays scaling. Likely cause: stopped.'

- name: a node never had an agent
  exported:
    neap-coordinator-0: {neap_leader: 1, neap_nodes_silent: 0, neap_pods_without_agent: 1}
  firing: {3: [*agents_missing]}

- name: a target stays at its maximum while the leader changes, before and after the alert begins
  exported:
    neap-coordinator-0:
      neap_leader: 1x8 0x8 1x10
      <<: &at_maximum
        kube_horizontalpodautoscaler_status_desired_replicas{namespace="shop", horizontalpodautoscaler="keda-hpa-web"}: 10
        kube_horizontalpodautoscaler_spec_min_replicas{namespace="shop", horizontalpodautoscaler="keda-hpa-web"}: 1
        kube_horizontalpodautoscaler_spec_max_replicas{namespace="shop", horizontalpodautoscaler="keda-hpa-web"}: 10
    neap-coordinator-1: {neap_leader: 0x9 1x7 0x10, <<: *at_maximum}
  firing:
    14: []
    18:
      - &at_max
        alert: NeapAtMax
        of: neap-coordinator-0
        labels: {severity: warning, job: kube-state-metrics, namespace: shop, horizontalpodautoscaler: keda-hpa-web}
        says: shop/keda-hpa-web has needed its maximum of 10 replicas for 15 minutes.
    15: [{<<: *at_max, of: neap-coordinator-1}]
    # Nobody led 15 minutes earlier.
    24: [*at_max]

- name: a minute below the maximum ends the alert for 15 more
  exported:
    neap-coordinator-0:
      <<: *at_maximum
      neap_leader: 1
      kube_horizontalpodautoscaler_status_desired_replicas{namespace="shop", horizontalpodautoscaler="keda-hpa-web"}: 10x15 9 10x15
  firing: {15: [*at_max], 16: [], 20: [], 31: [], 32: [*at_max]}

- name: a target with a companion is at its maximum
  exported:
    neap-coordinator-0:
      neap_leader: 1
      neap_companion_desired_replicas{namespace="shop", horizontalpodautoscaler="keda-hpa-web"}: 10
      neap_companion_min_replicas{namespace="shop", horizontalpodautoscaler="keda-hpa-web"}: 1
      neap_companion_max_replicas{namespace="shop", horizontalpodautoscaler="keda-hpa-web"}: 10
    kube-state-metrics: *at_maximum
  firing:
    14: []
    16: [{<<: *at_max, labels: {severity: warning, namespace: shop, horizontalpodautoscaler: keda-hpa-web}}]

- name: a target of fixed size does not count as at its maximum, with or without a companion
  exported:
    neap-coordinator-0:
      <<: *at_maximum
      neap_leader: 1
      kube_horizontalpodautoscaler_spec_min_replicas{namespace="shop", horizontalpodautoscaler="keda-hpa-web"}: 10
      neap_companion_desired_replicas{namespace="shop", horizontalpodautoscaler="keda-hpa-cart"}: 2
      neap_companion_min_replicas{namespace="shop", horizontalpodautoscaler="keda-hpa-cart"}: 2
      neap_companion_max_replicas{namespace="shop", horizontalpodautoscaler="keda-hpa-cart"}: 2
  firing: {16: []}

- name: the series of a follower and a real HPA do not count as at the maximum
  exported:
    neap-coordinator-0: {neap_leader: 1}
    neap-coordinator-1: {neap_leader: 0, <<: *at_maximum}
    kube-state-metrics: *at_maximum
  firing: {16: []}

- name: scaling is paused
  exported:
    neap-coordinator-0: {neap_leader: 1, neap_targets_paused: 3}
  firing:
    55: []
    65:
      - alert: NeapPaused
        of: neap-coordinator-0
        labels: {severity: warning}
        says: 3 workloads keep their replicas until somebody runs neap resume.

- name: a lost majority, with a leader that does not know it yet
  exported:
    neap-coordinator-0: {neap_leader: 0, neap_raft_is_leader: 1, neap_raft_voters: 3, neap_raft_voters_heard: 1}
  firing:
    2:
      - &no_leader
        alert: NeapNoLeader
        labels: {severity: critical}
        says: No coordinator is the leader. Workloads are not scaled and keep their replicas.
      - &no_quorum
        alert: NeapNoQuorum
        labels: {severity: critical}
        says: No coordinator is in contact with a majority of the voters. Workloads are not scaled until a majority is back.

- name: of five replicas the leader alone is not scraped
  exported:
    neap-coordinator-1: {neap_leader: 0, neap_raft_is_leader: 0, neap_raft_voters: 5, neap_raft_voters_heard: 2}
  firing: {2: [*no_leader]}

- name: of five replicas a leader has kept one
  exported:
    neap-coordinator-0: {neap_leader: 0, neap_raft_is_leader: 1, neap_raft_voters: 5, neap_raft_voters_heard: 2}
    neap-coordinator-1: {neap_leader: 0, neap_raft_is_leader: 0, neap_raft_voters: 5, neap_raft_voters_heard: 2}
  firing: {2: [*no_leader, *no_quorum]}

- name: of three replicas the one that is left follows nobody
  exported:
    neap-coordinator-1: {neap_leader: 0, neap_raft_is_leader: 0, neap_raft_voters: 3, neap_raft_voters_heard: 1}
  firing: {2: [*no_leader, *no_quorum]}

- name: no coordinator at all
  exported:
    neap-interceptor-a: {neap_interceptor_connected: 0}
  firing: {5: [*no_leader]}

- name: only a goal that stays missed or ignored fires
  exported:
    neap-coordinator-0:
      neap_leader: 1
      neap_goal_state{namespace="shop", kind="scaledobject", name="bursts", goal="wait", state="missed"}: 1x19 stale _x4 1x20 stale
      neap_goal_state{namespace="shop", kind="hpa", name="web", goal="latency", state="not_in_effect"}: 1
      neap_goal_state{namespace="shop", kind="scaledobject", name="once", goal="wait", state="missed"}: _x25 1x20 stale
      neap_goal_state{namespace="shop", kind="scaledobject", name="good", goal="wait", state="met"}: 1
      neap_goal_state{namespace="shop", kind="scaledobject", name="new", goal="wait", state="pending"}: 1
      neap_goal_state{namespace="shop", kind="scaledobject", name="batch", goal="wait", state="idle"}: 1
      neap_goal_state{namespace="shop", kind="scaledobject", name="paused", goal="wait", state="not_steering"}: 1
    neap-coordinator-1:
      neap_leader: 0
      neap_goal_state{namespace="shop", kind="scaledobject", name="good", goal="wait", state="missed"}: 1
      neap_goal_state{namespace="shop", kind="scaledobject", name="new", goal="wait", state="not_in_effect"}: 1
  firing:
    29: []
    40:
      - alert: NeapGoalMissed
        labels: {severity: warning, namespace: shop, kind: scaledobject, name: bursts, goal: wait}
        says: The goal for the wait has been missed for more than 30 minutes in total. "neap explain scaledobject/bursts -n shop" says why.
      - &goal_ignored
        alert: NeapGoalNotInEffect
        labels: {severity: warning, namespace: shop, kind: hpa, name: web, goal: latency}
        says: The goal for the latency has no effect. "neap explain hpa/web -n shop" says why.
    50: [*goal_ignored]

- name: the goal of a worker that runs 20 minutes an hour fires in its second run
  exported:
    neap-coordinator-0:
      neap_leader: 1x90
      neap_goal_state{namespace="shop", kind="scaledobject", name="late", goal="wait", state="missed"}: 1x19 stale _x39 1x19 stale
      neap_goal_state{namespace="shop", kind="scaledobject", name="late", goal="wait", state="idle"}: _x20 1x39 stale
      neap_goal_state{namespace="shop", kind="scaledobject", name="unmeasured", goal="wait", state="not_in_effect"}: 1x19 stale _x39 1x19 stale
      neap_goal_state{namespace="shop", kind="scaledobject", name="unmeasured", goal="wait", state="idle"}: _x20 1x39 stale
      neap_goal_state{namespace="shop", kind="scaledobject", name="mostly-met", goal="wait", state="missed"}: 1x19 stale _x39 1x19 stale
      neap_goal_state{namespace="shop", kind="scaledobject", name="mostly-met", goal="wait", state="met"}: _x20 1x39 stale
      neap_goal_state{namespace="shop", kind="scaledobject", name="mostly-measured", goal="wait", state="not_in_effect"}: 1x19 stale _x39 1x19 stale
      neap_goal_state{namespace="shop", kind="scaledobject", name="mostly-measured", goal="wait", state="met"}: _x20 1x39 stale
  firing:
    19: []
    65: []
    75:
      - alert: NeapGoalMissed
        labels: {severity: warning, namespace: shop, kind: scaledobject, name: late, goal: wait}
        says: The goal for the wait has been missed for more than 30 minutes in total. "neap explain scaledobject/late -n shop" says why.
      - alert: NeapGoalNotInEffect
        labels: {severity: warning, namespace: shop, kind: scaledobject, name: unmeasured, goal: wait}
        says: The goal for the wait has no effect. "neap explain scaledobject/unmeasured -n shop" says why.
    85: []

- name: adopted HPAs that are refused or fail are named
  exported:
    neap-coordinator-0:
      neap_leader: 1
      neap_adopted_hpa{namespace="shop", hpa="web"}: 1
      neap_adoption_refused{namespace="shop", hpa="web"}: 1
      neap_adopted_hpa{namespace="shop", hpa="cart"}: 1
      neap_adopted_hpa_failing{namespace="shop", hpa="cart"}: 1
      neap_adoption_refused{namespace="shop", hpa="annotated"}: 1
      neap_adopted_hpa_unknown_field{namespace="shop", hpa="cart"}: 1
    neap-coordinator-1:
      neap_adopted_hpa{namespace="shop", hpa="web"}: 1
  firing:
    3:
      - &web_not_scaled
        alert: NeapAdoptedHpaNotScaled
        labels: {severity: critical, namespace: shop, hpa: web}
        says: The HPA controller is disabled for shop/web, and Neap has no leader or refuses it. "neap handback hpa/web -n shop" enables the controller.
    6:
      - *web_not_scaled
      - alert: NeapAdoptedHpaFailing
        labels: {severity: warning, namespace: shop, hpa: cart}
        says: shop/cart is not scaled down, and may not be scaled up.
      - alert: NeapAdoptedHpaUnknownField
        labels: {severity: warning, namespace: shop, hpa: cart}
        says: shop/cart has a field that Neap does not know, and is scaled without it.
      - alert: NeapAdoptionRefused
        labels: {severity: warning, namespace: shop, hpa: annotated}
        says: Neap does not scale shop/annotated, and the HPA controller may be disabled in one direction.

- name: adopted HPAs are named for as long as every coordinator is dead
  exported:
    neap-coordinator-0:
      neap_leader: 1x10 stale _x120 1x10 0x10
      # The first is handed back during the outage, and the second before it.
      neap_adopted_hpa{namespace="shop", hpa="web"}: 1x10 stale
      neap_adopted_hpa{namespace="shop", hpa="cart"}: 1x9 stale
  firing:
    12: [*no_leader]
    14: [*no_leader, *web_not_scaled]
    130: [*no_leader, *web_not_scaled]
    133: []
    150: [*no_leader]

- name: a coordinator is silent, briefly and then for long, while the leader changes
  exported:
    neap-coordinator-0: {neap_leader: 1x8 0x10, neap_raft_members: 3, neap_raft_voters: 3, neap_raft_voters_heard: 2x3 3 2x14}
    neap-coordinator-1: {neap_leader: 0x8 1x10, neap_raft_members: 3, neap_raft_voters: 3, neap_raft_voters_heard: 2x11 3}
  firing:
    3: []
    10:
      - &coordinator_lost
        alert: NeapCoordinatorLost
        labels: {severity: warning, namespace: neap}
        says: Scaling goes on with only 2 of the coordinators. Another loss may interrupt it.
    12: []

- name: the third coordinator is not a member
  exported:
    neap-coordinator-0: {neap_leader: 1, neap_raft_members: 2, neap_raft_voters: 2, neap_raft_voters_heard: 2}
  firing: {6: [*coordinator_lost]}

- name: two coordinators of five are not members
  exported:
    neap-coordinator-0: {neap_leader: 1, neap_raft_members: 3, neap_raft_voters: 3, neap_raft_voters_heard: 3}
    kube-state-metrics:
      kube_statefulset_replicas{namespace="neap", statefulset="neap-coordinator"}: 3x6 5x6
  firing:
    6: []
    13:
      - <<: *coordinator_lost
        says: Scaling goes on with only 3 of the coordinators. Another loss may interrupt it.

- name: one interceptor loses the leader, and then both end
  exported:
    neap-coordinator-0:
      neap_leader: 1
      neap_http_routes{namespace="shop", state="valid"}: 4
    neap-coordinator-1:
      neap_leader: 0
      neap_http_routes{namespace="shop", state="valid"}: 4
    neap-interceptor-a: {neap_interceptor_connected: 1x9 stale}
    neap-interceptor-b: {neap_interceptor_connected: 1x4 0x4 stale}
  firing:
    6: []
    8:
      - alert: NeapInterceptorDisconnected
        of: neap-interceptor-b
        labels: {severity: critical}
        says: Requests that arrive at neap-interceptor-b neither wake nor scale their workloads.
    13:
      - alert: NeapNoInterceptor
        labels: {severity: critical}
        says: Prometheus reaches no interceptor. Requests of 4 HTTP routes may fail.

- name: one route overflows for long, and another during one cold start
  exported:
    neap-coordinator-0: {neap_leader: 1}
    neap-interceptor-a:
      neap_interceptor_connected: 1
      interceptor_cold_start_rejections_total{route_namespace="shop", route_name="web"}: 0+9x12
      interceptor_cold_start_rejections_total{route_namespace="shop", route_name="cart"}: 0x9 500x2
  firing:
    12:
      - alert: NeapInterceptorFull
        labels: {severity: warning, namespace: neap, route_namespace: shop, route_name: web}
        says: Interceptors keep turning away requests for shop/web, because too many wait for a pod.

- name: a panic counts if it is the first, if it repeats, and if its process ends, but not again after failed scrapes
  exported:
    neap-coordinator-0:
      neap_leader: 1
      neap_panics_total{task="metrics"}: _x5 1x34 2x10
    neap-agent-a:
      neap_agent_panics_total{task="scrape"}: _x5 1 stale
    neap-interceptor-a:
      neap_interceptor_panics_total{task="connection"}: _x5 1x19 stale _x9 1x20
  firing:
    4: []
    5: &panics
      - &coordinator_panicked
        alert: NeapPanicked
        of: neap-coordinator-0
        labels: {severity: warning, task: metrics}
        says: The task "metrics" of neap-coordinator-0 has panicked in the last 15 minutes.
      - alert: NeapPanicked
        of: neap-agent-a
        labels: {severity: warning, task: scrape}
        says: The task "scrape" of neap-agent-a has panicked in the last 15 minutes.
      - alert: NeapPanicked
        of: neap-interceptor-a
        labels: {severity: warning, task: connection}
        says: The task "connection" of neap-interceptor-a has panicked in the last 15 minutes.
    19: *panics
    21: []
    45: [*coordinator_panicked]

- name: a crash counts, but not the reboot of a node, or a tenant's pod of the same name
  exported:
    neap-coordinator-0: {neap_leader: 1}
    kube-state-metrics:
      kube_pod_container_status_restarts_total{namespace="neap", pod="neap-coordinator-1", container="coordinator"}: 0x4 1x20
      kube_pod_container_status_last_terminated_reason{namespace="neap", pod="neap-coordinator-1", container="coordinator", reason="OOMKilled"}: _x5 1x20
      kube_pod_container_status_restarts_total{namespace="neap", pod="neap-interceptor-a", container="interceptor"}: 0x4 1x20
      kube_pod_container_status_last_terminated_reason{namespace="neap", pod="neap-interceptor-a", container="interceptor", reason="Error"}: _x5 1x20
      kube_pod_container_status_restarts_total{namespace="neap", pod="neap-agent-a", container="agent"}: 0x4 1x20
      kube_pod_container_status_last_terminated_reason{namespace="neap", pod="neap-agent-a", container="agent", reason="Unknown"}: _x5 1x20
      kube_pod_container_status_restarts_total{namespace="shop", pod="neap-agent-a", container="agent"}: 0x4 1x20
      kube_pod_container_status_last_terminated_reason{namespace="shop", pod="neap-agent-a", container="agent", reason="Error"}: _x5 1x20
  firing:
    6:
      - alert: NeapCrashed
        labels: {severity: warning, namespace: neap, pod: neap-coordinator-1, reason: OOMKilled}
        says: neap-coordinator-1 has restarted in the last 15 minutes, with the reason OOMKilled.
      - alert: NeapCrashed
        labels: {severity: warning, namespace: neap, pod: neap-interceptor-a, reason: Error}
        says: neap-interceptor-a has restarted in the last 15 minutes, with the reason Error.
    21: []

- name: memory runs short, and stays so after the histories are given up
  exported:
    neap-coordinator-0:
      neap_leader: 1
      neap_memory_limit_bytes: 1000
      neap_memory_used_bytes: 790x6 840x2 750x9
      neap_memory_pressure: 0x9 1x4 0
    # It does not know its limit.
    neap-coordinator-1: {neap_memory_used_bytes: 5000, neap_memory_pressure: 0}
  firing:
    6: []
    12:
      - alert: NeapMemoryHigh
        of: neap-coordinator-0
        labels: {severity: warning}
        says: neap-coordinator-0 is near its memory limit. It gives up histories and recommendations first, and is killed if that is not enough.
    15: []

- name: writes fail briefly, and then for long while the leader changes
  exported:
    neap-coordinator-0: {neap_leader: 1x12 0x12, neap_scale_writes_failing_total: 0 3x8 4 5 6x12}
    neap-coordinator-1: {neap_leader: 0x12 1x12, neap_scale_writes_failing_total: 0x12 1+1x4 5x6}
  firing:
    3: []
    6: []
    15:
      - &writes_failing
        alert: NeapScaleWritesFailing
        labels: {severity: warning, namespace: neap}
        says: Scale writes keep failing. The Events with the reason ScaleWritesFailing or KEDAJobCreateFailed name the objects and the errors.
    21: []

- name: a ScaledJob that is rarely polled cannot create Jobs
  exported:
    neap-coordinator-0: {neap_leader: 1, neap_scale_writes_failing_total: 0, neap_scaled_jobs_blocked: 1x9 0}
  firing: {4: [], 5: [*writes_failing], 10: []}

- name: one commit fails, and later many do while the leader changes
  exported:
    neap-coordinator-0:
      neap_leader: 1x12 0x12
      neap_commits_total{result="ok"}: 0+6x24
      neap_commits_total{result="error"}: 0 1x8 12 24 36x12
    neap-coordinator-1:
      neap_leader: 0x12 1x12
      neap_commits_total{result="error"}: 0x12 12+12x4 60x6
  firing:
    3: []
    6: []
    15:
      - alert: NeapCommitsFailing
        labels: {severity: critical, namespace: neap}
        says: Commits to the Raft log keep failing. Without a commit, replicas are not written, except for a start from zero.
    21: []

- name: a disabled HPA is named once
  exported:
    neap-coordinator-0:
      neap_leader: 1
      neap_disabled_hpa{namespace="shop", hpa="web-primary"}: 1
    neap-coordinator-1:
      neap_leader: 0
      neap_disabled_hpa{namespace="shop", hpa="web-primary"}: 1
  firing:
    9: []
    11:
      - alert: NeapHpaDisabled
        labels: {severity: warning, namespace: shop, hpa: web-primary}
        says: shop/web-primary is disabled in both directions, and Neap has not adopted it.

- name: a workload is missing during a deployment, and then for long while the leader changes
  exported:
    neap-coordinator-0: {neap_leader: 1x12 0x12, neap_scaled_objects_invalid: 1x4 0 2x20}
    neap-coordinator-1: {neap_leader: 0x12 1x12, neap_scaled_objects_invalid: 0x12 2x5 0x6}
  firing:
    4: []
    15: []
    16:
      - alert: NeapScaledObjectInvalid
        labels: {severity: warning, namespace: neap}
        says: 2 ScaledObjects scale nothing. Their condition Ready has the reason.
    19: []

- name: a handback is reported an hour after the outage has ended, despite a failover
  exported:
    neap-coordinator-0:
      neap_leader: 0x9 1x19 0x50
      <<: &handed_back
        neap_handed_back_hpa{namespace="shop", hpa="keda-hpa-web"}: 1x72 stale
        neap_handed_back_hpa{namespace="shop", hpa="keda-hpa-cart"}: 1x72 stale
    neap-coordinator-1: {neap_leader: 0x30 1x50, <<: *handed_back}
  firing:
    69: []
    70:
      - alert: NeapHandedBack
        labels: {severity: warning, namespace: shop}
        says: 2 workloads scale only on CPU and memory until somebody runs "neap takeback -n shop".
    73: []

- name: a quota blocks a resize
  exported:
    neap-coordinator-0:
      neap_leader: 1
      neap_vpa_objects{reason="Applied"}: 8
      neap_vpa_objects{reason="Stuck"}: 0
      neap_vpa_objects{reason="QuotaExceeded"}: 2
  firing:
    29: []
    30:
      - alert: NeapResizeBlocked
        labels: {severity: warning, namespace: neap, reason: QuotaExceeded}
        says: The recommendations of 2 VerticalPodAutoscalers are not applied, with the reason QuotaExceeded.

- name: the triggers of ScaledJobs fail while the leader changes
  exported:
    neap-coordinator-0: {neap_leader: 1x2 0x9, neap_scaled_jobs_without_signal: 2}
    neap-coordinator-1: {neap_leader: 0x2 1x9, neap_scaled_jobs_without_signal: 0x2 2x4 0x4}
  firing:
    4: []
    5:
      - alert: NeapScaledJobFailing
        labels: {severity: warning, namespace: neap}
        says: 2 ScaledJobs have a failing trigger or an invalid spec. Their messages may get no Jobs.
    8: []

- name: only the leader reports the members of a group
  exported:
    neap-coordinator-0:
      neap_leader: 1
      neap_group_faulty_members{namespace="shop", kind="HTTPScaledObject", route="web", fault="late"}: 2
      neap_group_faulty_members{namespace="shop", kind="HTTPScaledObject", route="web", fault="stranded"}: 0
    neap-coordinator-1:
      neap_leader: 0
      neap_group_faulty_members{namespace="shop", kind="HTTPScaledObject", route="web", fault="stranded"}: 1
  firing:
    1: []
    3:
      - alert: NeapGroupMemberDown
        labels: {severity: warning, namespace: shop, kind: HTTPScaledObject, route: web, fault: late}
        says: 2 members of the group of the HTTPScaledObject web are late.

- name: what a drain has left behind
  exported:
    neap-coordinator-0:
      neap_leader: 1
      neap_held_pods{state="waiting"}: 7
      neap_held_pods{state="overdue"}: 2
      neap_coordinators_crowded{crowded_node="node2", pod_to_delete="neap-coordinator-1"}: 1
  firing:
    4: []
    31:
      - alert: NeapHeldPodRemains
        of: neap-coordinator-0
        labels: {severity: warning, state: overdue}
        says: 2 pods have neither returned to their ReplicaSets nor been removed. They still run, and can block the removal of their nodes.
      - alert: NeapCoordinatorsOnOneNode
        labels: {severity: warning, namespace: neap, crowded_node: node2, pod_to_delete: neap-coordinator-1}
        says: The loss of node node2 would stop scaling. Delete the pod neap-coordinator-1, so that it starts on another node.
