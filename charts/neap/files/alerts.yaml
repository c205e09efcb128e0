# Prometheus alerting rules for Neap. With prometheusRule.enabled, the chart creates a PrometheusRule from them; without
# the Prometheus operator, load this file as a rule file. docs/runbook.md has a section for each alert.
groups:
  - name: neap
    rules:
      - alert: NeapNoLeader
        expr: sum(neap_leader) == 0 or absent(neap_leader)
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: Neap has no leader
          description: No coordinator is the leader. Workloads are not scaled and keep their replicas.
          runbook: docs/runbook.md#neapnoleader
      - alert: NeapNoQuorum
        # Followers are in contact with the leader only. If Prometheus scrapes them but not the leader, their counts do not
        # show whether there is a quorum.
        expr: >-
          max(neap_raft_voters_heard) * 2 <= max(neap_raft_voters)
          unless (max(neap_raft_is_leader) == 0 and max(neap_raft_voters_heard) > 1)
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: The Neap coordinators have no quorum
          description: No coordinator is in contact with a majority of the voters. Workloads are not scaled until a majority is back.
          runbook: docs/runbook.md#neapnoquorum
      - alert: NeapAgentsMissing
        expr: >-
          (neap_nodes_silent > 0 and neap_leader == 1)
          or (neap_pods_without_agent > 0 and neap_leader == 1)
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: Neap agents are missing
          description: '{{ $value }} nodes or pods of scaled workloads have no reporting agent. These pods are not measured.'
          runbook: docs/runbook.md#neapagentsmissing
      - alert: NeapSignalsStale
        expr: neap_targets_without_signal > 0 and neap_leader == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Triggers have no value
          description: '{{ $value }} workloads have a trigger without a value. They are not scaled down.'
          runbook: docs/runbook.md#neapsignalsstale
      - alert: NeapWatchStale
        expr: neap_watch_age_seconds > 90
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: A Neap coordinator may have outdated objects
          description: '{{ or $labels.pod $labels.instance }} has not been able to read {{ $labels.resource }} for {{ $value | humanizeDuration }}. While it leads, workloads that depend on them are not scaled down.'
          runbook: docs/runbook.md#neapwatchstale
      # The PodMonitor gives these series the job of kube-state-metrics, so only the instance shows that they are Neap's.
      - record: hpa:neap_at_max:bool
        expr: >-
          max by (namespace, horizontalpodautoscaler) (
          (kube_horizontalpodautoscaler_status_desired_replicas or neap_companion_desired_replicas)
          >= bool (kube_horizontalpodautoscaler_spec_max_replicas or neap_companion_max_replicas)
          and on (instance) neap_leader == 1)
      - alert: NeapAtMax
        # It has the labels of the leader, so "for" would start again at each failover. The recorded series waits instead.
        expr: >-
          (kube_horizontalpodautoscaler_status_desired_replicas or neap_companion_desired_replicas)
          >= (kube_horizontalpodautoscaler_spec_max_replicas or neap_companion_max_replicas)
          and on (instance) neap_leader == 1
          and on (namespace, horizontalpodautoscaler) last_over_time(hpa:neap_at_max:bool[1h] offset 15m) == 1
          and on (namespace, horizontalpodautoscaler) min_over_time(hpa:neap_at_max:bool[15m]) == 1
          unless (kube_horizontalpodautoscaler_spec_min_replicas or neap_companion_min_replicas)
          >= (kube_horizontalpodautoscaler_spec_max_replicas or neap_companion_max_replicas)
        labels:
          severity: warning
        annotations:
          summary: A workload is at its maximum number of replicas
          description: '{{ $labels.namespace }}/{{ $labels.horizontalpodautoscaler }} has needed its maximum of {{ $value }} replicas for 15 minutes.'
          runbook: docs/runbook.md#neapatmax
      - alert: NeapTargetContested
        expr: neap_targets_contested > 0 and neap_leader == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: Another client keeps changing the replicas of a workload
          description: 'Another client keeps changing the replicas of {{ $value }} workloads. Neap writes them at most once in 15 s.'
          runbook: docs/runbook.md#neaptargetcontested
      - alert: NeapGoalMissed
        # Unlike "for", the counts survive a failover and idle times. Those of 6 hours cover workloads that are mostly idle.
        expr: >-
          max by (namespace, kind, name, goal) (neap_goal_state{state="missed"} and on (job, instance) neap_leader == 1)
          and (count_over_time((max by (namespace, kind, name, goal) (neap_goal_state{state="missed"}))[1h:1m]) > 30
          or (count_over_time((max by (namespace, kind, name, goal) (neap_goal_state{state="missed"}))[6h:1m]) > 30
          unless count_over_time((max by (namespace, kind, name, goal) (neap_goal_state{state="missed"}))[6h:1m])
          <= count_over_time((max by (namespace, kind, name, goal) (neap_goal_state{state="met"}))[6h:1m])))
        labels:
          severity: warning
        annotations:
          summary: A workload misses its goal
          description: 'The goal for the {{ $labels.goal }} has been missed for more than 30 minutes in total. "neap explain {{ $labels.kind }}/{{ $labels.name }} -n {{ $labels.namespace }}" says why.'
          runbook: docs/runbook.md#neapgoalmissed
      - alert: NeapGoalNotInEffect
        expr: >-
          max by (namespace, kind, name, goal) (neap_goal_state{state="not_in_effect"} and on (job, instance) neap_leader == 1)
          and (count_over_time((max by (namespace, kind, name, goal) (neap_goal_state{state="not_in_effect"}))[1h:1m]) > 30
          or (count_over_time((max by (namespace, kind, name, goal) (neap_goal_state{state="not_in_effect"}))[6h:1m]) > 30
          unless count_over_time((max by (namespace, kind, name, goal) (neap_goal_state{state="not_in_effect"}))[6h:1m])
          <= count_over_time((max by (namespace, kind, name, goal) (neap_goal_state{state=~"met|missed|pending"}))[6h:1m])))
        labels:
          severity: warning
        annotations:
          summary: A workload is scaled without its goal
          description: 'The goal for the {{ $labels.goal }} has no effect. "neap explain {{ $labels.kind }}/{{ $labels.name }} -n {{ $labels.namespace }}" says why.'
          runbook: docs/runbook.md#neapgoalnotineffect
      - alert: NeapScaleDownHeld
        expr: neap_targets_scale_down_held > 0 and neap_leader == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: A metrics server seems to have lost its data
          description: 'Most workloads of a metrics server became inactive at the same time. Neap keeps the replicas of {{ $value }} workloads for at most an hour.'
          runbook: docs/runbook.md#neapscaledownheld
      - alert: NeapPaused
        expr: neap_targets_paused > 0 and neap_leader == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: Scaling has been paused for an hour
          description: '{{ $value }} workloads keep their replicas until somebody runs neap resume.'
          runbook: docs/runbook.md#neappaused
      - alert: NeapApiThrottled
        expr: increase(neap_scale_writes_total{result="throttled"}[5m]) > 0
        labels:
          severity: warning
        annotations:
          summary: The API server throttles scale writes
          description: 'The API server answered {{ $value | humanize }} scale writes of {{ or $labels.pod $labels.instance }} with 429 in the last 5 minutes. They are delayed.'
          runbook: docs/runbook.md#neapapithrottled
      - alert: NeapCertificateExpires
        expr: neap_certificate_not_after_timestamp_seconds - time() < 7 * 86400
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: A Neap certificate expires within seven days
          description: 'The certificate of the {{ $labels.of }} on {{ or $labels.pod $labels.instance }} expires in {{ $value | humanizeDuration }} and was not renewed.'
          runbook: docs/runbook.md#neapcertificateexpires
      - alert: NeapDeletionBlocked
        expr: neap_scaled_objects_deleting > 0 and neap_leader == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: ScaledObjects are being deleted, and their deletion does not complete
          description: '{{ $value }} ScaledObjects are being deleted. If their CustomResourceDefinition is being deleted, all of them will be lost.'
          runbook: docs/runbook.md#neapdeletionblocked
      # Dead coordinators export nothing. So this series keeps the names of adopted HPAs until there is a leader again.
      - record: hpa:neap_adopted_hpa:last
        expr: >-
          max by (namespace, hpa) (neap_adopted_hpa)
          or (hpa:neap_adopted_hpa:last unless on () neap_leader == 1)
      - alert: NeapAdoptedHpaNotScaled
        expr: >-
          (hpa:neap_adopted_hpa:last unless on () neap_leader == 1)
          or (hpa:neap_adopted_hpa:last and on (namespace, hpa) (neap_adoption_refused and on (job, instance) neap_leader == 1))
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: Nothing scales an adopted HPA
          description: 'The HPA controller is disabled for {{ $labels.namespace }}/{{ $labels.hpa }}, and Neap has no leader or refuses it. "neap handback hpa/{{ $labels.hpa }} -n {{ $labels.namespace }}" enables the controller.'
          runbook: docs/runbook.md#neapadoptedhpanotscaled
      - alert: NeapAdoptedHpaFailing
        expr: max by (namespace, hpa) (neap_adopted_hpa_failing and on (job, instance) neap_leader == 1)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Neap cannot read a metric of an adopted HPA, or scale its workload
          description: '{{ $labels.namespace }}/{{ $labels.hpa }} is not scaled down, and may not be scaled up.'
          runbook: docs/runbook.md#neapadoptedhpafailing
      - alert: NeapAdoptedHpaUnknownField
        expr: max by (namespace, hpa) (neap_adopted_hpa_unknown_field)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Neap ignores a field of an adopted HPA
          description: '{{ $labels.namespace }}/{{ $labels.hpa }} has a field that Neap does not know, and is scaled without it.'
          runbook: docs/runbook.md#neapadoptedhpaunknownfield
      - alert: NeapAdoptionRefused
        expr: >-
          max by (namespace, hpa) (neap_adoption_refused and on (job, instance) neap_leader == 1)
          unless hpa:neap_adopted_hpa:last
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The adoption of an HPA is incomplete
          description: 'Neap does not scale {{ $labels.namespace }}/{{ $labels.hpa }}, and the HPA controller may be disabled in one direction.'
          runbook: docs/runbook.md#neapadoptionrefused
      - alert: NeapCoordinatorLost
        # A pod that never joined, or that a recovery left out, is not a member. An even number of voters shows that too,
        # because the chart allows only odd ones. Two such pods show only in kube-state-metrics.
        expr: >-
          max by (namespace) (
          (neap_raft_voters_heard < neap_raft_members
          or (neap_raft_voters_heard and neap_raft_voters % 2 == 0)
          or neap_raft_voters_heard < on (namespace) group_left
          max by (namespace) (kube_statefulset_replicas{statefulset="neap-coordinator"}))
          and neap_leader == 1)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: A Neap coordinator is missing
          description: 'Scaling goes on with only {{ $value }} of the coordinators. Another loss may interrupt it.'
          runbook: docs/runbook.md#neapcoordinatorlost
      - record: pod_cause:neap_unplanned_elections:increase1h
        # A replaced pod keeps its name, but is another instance. Without the label pod, each instance counts alone.
        expr: >-
          sum by (namespace, pod, cause) (round(increase(neap_raft_elections_total{cause!="hand_over", pod!=""}[1h])))
          or round(increase(neap_raft_elections_total{cause!="hand_over", pod=""}[1h]))
      - alert: NeapRepeatedElections
        # One alert for each likely cause. Only a slow coordinator knows that it was slow, and the others count that
        # election as "network". "neap doctor" has the same rules.
        expr: >-
          max by (namespace, cause) (
          pod_cause:neap_unplanned_elections:increase1h{cause!="network"} > 0
          or pod_cause:neap_unplanned_elections:increase1h{cause="network"} > on (namespace) group_left
          sum by (namespace) (pod_cause:neap_unplanned_elections:increase1h{cause=~"cpu|disk"}))
          and on (namespace) sum without (cause) (pod_cause:neap_unplanned_elections:increase1h) >= 3
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: The leader of Neap keeps changing
          description: 'There were three or more elections in the last hour, and each delays scaling. Likely cause: {{ $labels.cause }}.'
          runbook: docs/runbook.md#neaprepeatedelections
      - alert: NeapNoInterceptor
        # Coordinators export routes only if interceptors are enabled.
        expr: sum(neap_http_routes and on (job, instance) neap_leader == 1) unless on () neap_interceptor_connected
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: No Neap interceptor is running
          description: 'Prometheus reaches no interceptor. Requests of {{ $value }} HTTP routes may fail.'
          runbook: docs/runbook.md#neapnointerceptor
      - alert: NeapInterceptorDisconnected
        expr: neap_interceptor_connected == 0 and on () neap_leader == 1
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: A Neap interceptor cannot reach the leader
          description: 'Requests that arrive at {{ or $labels.pod $labels.instance }} neither wake nor scale their workloads.'
          runbook: docs/runbook.md#neapinterceptordisconnected
      - alert: NeapInterceptorFull
        # The join leaves out KEDA's HTTP add-on, whose metrics have the same names.
        expr: >-
          sum by (namespace, route_namespace, route_name) (
          increase(interceptor_cold_start_rejections_total[5m]) and on (job, instance) neap_interceptor_connected) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Too many requests wait for a workload
          description: 'Interceptors keep turning away requests for {{ $labels.route_namespace }}/{{ $labels.route_name }}, because too many wait for a pod.'
          runbook: docs/runbook.md#neapinterceptorfull
      - record: task:neap_panics_total:all
        expr: neap_panics_total or neap_agent_panics_total or neap_interceptor_panics_total
      - alert: NeapPanicked
        # These counters first appear at 1, which increase() does not see.
        expr: >-
          last_over_time(task:neap_panics_total:all[15m])
          unless last_over_time(task:neap_panics_total:all[15m]) == last_over_time(task:neap_panics_total:all[1h] offset 15m)
        labels:
          severity: warning
        annotations:
          summary: Neap has hit a bug
          description: 'The task "{{ $labels.task }}" of {{ or $labels.pod $labels.instance }} has panicked in the last 15 minutes.'
          runbook: docs/runbook.md#neappanicked
      - alert: NeapCrashed
        # A process that dies takes its counters along, so this needs kube-state-metrics.
        expr: >-
          max by (namespace, pod, reason) (
          kube_pod_container_status_last_terminated_reason{pod=~"neap-.+", reason=~"Error|OOMKilled"} == 1
          and on (namespace, pod, container)
          increase(kube_pod_container_status_restarts_total{container=~"coordinator|agent|interceptor"}[15m]) > 0)
          and on (namespace) last_over_time(neap_leader[1h])
        labels:
          severity: warning
        annotations:
          summary: A Neap container has crashed
          description: '{{ $labels.pod }} has restarted in the last 15 minutes, with the reason {{ $labels.reason }}.'
          runbook: docs/runbook.md#neapcrashed
      - alert: NeapMemoryHigh
        expr: neap_memory_used_bytes / neap_memory_limit_bytes > 0.8 or neap_memory_pressure == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: A Neap coordinator is short of memory
          description: '{{ or $labels.pod $labels.instance }} is near its memory limit. It gives up histories and recommendations first, and is killed if that is not enough.'
          runbook: docs/runbook.md#neapmemoryhigh
      - alert: NeapScaleWritesFailing
        expr: >-
          sum by (namespace) (increase(neap_scale_writes_failing_total[3m])) > 0
          or max by (namespace) (neap_scaled_jobs_blocked > 0 and neap_leader == 1)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Neap cannot write the replicas of a workload, or create Jobs
          description: 'Scale writes keep failing. The Events with the reason ScaleWritesFailing or KEDAJobCreateFailed name the objects and the errors.'
          runbook: docs/runbook.md#neapscalewritesfailing
      - alert: NeapCommitsFailing
        # A failover lets a single commit fail, which counts for less time than the alert waits.
        expr: sum by (namespace) (increase(neap_commits_total{result="error"}[3m])) > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: Neap cannot commit its decisions
          description: Commits to the Raft log keep failing. Without a commit, replicas are not written, except for a start from zero.
          runbook: docs/runbook.md#neapcommitsfailing
      - alert: NeapHpaDisabled
        expr: max by (namespace, hpa) (neap_disabled_hpa and on (job, instance) neap_leader == 1)
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Nothing scales a disabled HPA
          description: '{{ $labels.namespace }}/{{ $labels.hpa }} is disabled in both directions, and Neap has not adopted it.'
          runbook: docs/runbook.md#neaphpadisabled
      - alert: NeapScaledObjectInvalid
        expr: max by (namespace) (neap_scaled_objects_invalid > 0 and neap_leader == 1)
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: ScaledObjects have no workload, or an invalid spec
          description: '{{ $value }} ScaledObjects scale nothing. Their condition Ready has the reason.'
          runbook: docs/runbook.md#neapscaledobjectinvalid
      - alert: NeapHandedBack
        # A failover does not restart the hour: followers export these series too, and a short lack of a leader is ignored.
        expr: >-
          count by (namespace) (max by (namespace, hpa) (neap_handed_back_hpa))
          and on () max_over_time(neap_leader[2m]) == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: Neap works, but ScaledObjects are still handed back
          description: '{{ $value }} workloads scale only on CPU and memory until somebody runs "neap takeback -n {{ $labels.namespace }}".'
          runbook: docs/runbook.md#neaphandedback
      - alert: NeapResizeBlocked
        expr: >-
          max by (namespace, reason) (
          neap_vpa_objects{reason=~"Infeasible|Stuck|QuotaExceeded|Refused|NotRunning"} > 0
          and on (job, instance) neap_leader == 1)
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: Neap cannot resize pods
          description: 'The recommendations of {{ $value }} VerticalPodAutoscalers are not applied, with the reason {{ $labels.reason }}.'
          runbook: docs/runbook.md#neapresizeblocked
      - alert: NeapScaledJobFailing
        expr: max by (namespace) (neap_scaled_jobs_without_signal > 0 and neap_leader == 1)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Triggers of ScaledJobs have no value
          description: '{{ $value }} ScaledJobs have a failing trigger or an invalid spec. Their messages may get no Jobs.'
          runbook: docs/runbook.md#neapscaledjobfailing
      - alert: NeapGroupMemberDown
        expr: max by (namespace, kind, route, fault) (neap_group_faulty_members > 0 and on (job, instance) neap_leader == 1)
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: A group is awake without some of its members
          description: '{{ $value }} members of the group of the {{ $labels.kind }} {{ $labels.route }} are {{ $labels.fault }}.'
          runbook: docs/runbook.md#neapgroupmemberdown
      - alert: NeapHeldPodRemains
        expr: neap_held_pods{state="overdue"} > 0 and on (instance) neap_leader == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: A pod that Neap held during a drain has no controller
          description: '{{ $value }} pods have neither returned to their ReplicaSets nor been removed. They still run, and can block the removal of their nodes.'
          runbook: docs/runbook.md#neapheldpodremains
      - alert: NeapCoordinatorsOnOneNode
        # An upgrade of the nodes moves the coordinators several times.
        expr: max by (namespace, crowded_node, pod_to_delete) (neap_coordinators_crowded) == 1
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: One node runs a majority of the Neap coordinators
          description: 'The loss of node {{ $labels.crowded_node }} would stop scaling. Delete the pod {{ $labels.pod_to_delete }}, so that it starts on another node.'
          runbook: docs/runbook.md#neapcoordinatorsononenode
