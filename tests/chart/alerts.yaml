# Rules for "promtool test rules": each alert fires for its cause, and none fires in a healthy cluster.
rule_files:
  - ../../charts/neap/files/alerts.yaml
evaluation_interval: 15s
tests:
  - name: nothing fires while all is well
    interval: 15s
    input_series: &well
      - {series: 'neap_leader{job="neap", instance="a"}', values: '1x200'}
      - {series: 'neap_leader{job="neap", instance="b"}', values: '0x200'}
      - {series: 'neap_leader{job="neap", instance="c"}', values: '0x200'}
      - {series: 'neap_raft_voters{job="neap", instance="a"}', values: '3x200'}
      - {series: 'neap_raft_voters_heard{job="neap", instance="a"}', values: '3x200'}
      - {series: 'neap_raft_voters_heard{job="neap", instance="b"}', values: '2x200'}
      - {series: 'neap_raft_is_leader{job="neap", instance="a"}', values: '1x200'}
      - {series: 'neap_raft_is_leader{job="neap", instance="b"}', values: '0x200'}
      # Two nodes were removed, but the leader still remembers them.
      - {series: 'neap_nodes{job="neap", instance="a"}', values: '7x200'}
      - {series: 'neap_nodes_fresh{job="neap", instance="a"}', values: '5x200'}
      - {series: 'neap_nodes_silent{job="neap", instance="a"}', values: '0x200'}
      - {series: 'neap_pods_without_agent{job="neap", instance="a"}', values: '0x200'}
      - {series: 'neap_targets_without_signal{job="neap", instance="a"}', values: '0x200'}
      - {series: 'neap_watch_age_seconds{job="neap", instance="a", resource="pods"}', values: '70x200'}
      - {series: 'neap_targets_contested{job="neap", instance="a"}', values: '0x200'}
      - {series: 'neap_scaled_objects_deleting{job="neap", instance="a"}', values: '0x100 1x2 0x100'}
      - {series: 'neap_targets_scale_down_held{job="neap", instance="a"}', values: '0x200'}
      - {series: 'neap_targets_paused{job="neap", instance="a"}', values: '0x200'}
      - {series: 'neap_scale_writes_total{job="neap", instance="a", result="throttled"}', values: '4x200'}
      - {series: 'neap_certificate_not_after_timestamp_seconds{job="neap", instance="a", of="coordinator"}', values: '2592000x200'}
      - {series: 'kube_horizontalpodautoscaler_status_desired_replicas{job="neap", instance="a", horizontalpodautoscaler="keda-hpa-web"}', values: '9x200'}
      - {series: 'kube_horizontalpodautoscaler_spec_max_replicas{job="neap", instance="a", horizontalpodautoscaler="keda-hpa-web"}', values: '10x200'}
      - {series: 'neap_adopted_hpa{job="neap", instance="a", namespace="shop", hpa="web"}', values: '1x200'}
      # Metrics of a follower, which it still has from its time as the leader, must not cause an alert.
      - {series: 'neap_targets_contested{job="neap", instance="b"}', values: '1x200'}
      - {series: 'neap_nodes_silent{job="neap", instance="b"}', values: '5x200'}
      - {series: 'neap_targets_without_signal{job="neap", instance="b"}', values: '1x200'}
      - {series: 'neap_adoption_refused{job="neap", instance="b", namespace="shop", hpa="web"}', values: '1x200'}
      - {series: 'neap_adopted_hpa_failing{job="neap", instance="b", namespace="shop", hpa="web"}', values: '1x200'}
    alert_rule_test: &quiet
      - {eval_time: 40m, alertname: NeapNoLeader}
      - {eval_time: 40m, alertname: NeapNoQuorum}
      - {eval_time: 40m, alertname: NeapAgentsMissing}
      - {eval_time: 40m, alertname: NeapSignalsStale}
      - {eval_time: 40m, alertname: NeapWatchStale}
      - {eval_time: 40m, alertname: NeapAtMax}
      - {eval_time: 40m, alertname: NeapTargetContested}
      - {eval_time: 40m, alertname: NeapScaleDownHeld}
      - {eval_time: 40m, alertname: NeapPaused}
      - {eval_time: 40m, alertname: NeapApiThrottled}
      - {eval_time: 40m, alertname: NeapCertificateExpires}
      - {eval_time: 25m45s, alertname: NeapDeletionBlocked}
      - {eval_time: 40m, alertname: NeapAdoptedHpaNotScaled}
      - {eval_time: 40m, alertname: NeapAdoptedHpaFailing}
      - {eval_time: 40m, alertname: NeapAdoptionRefused}
  - name: one replica alone is a quorum
    interval: 15s
    input_series:
      - {series: 'neap_leader{job="neap", instance="a"}', values: '1x200'}
      - {series: 'neap_raft_voters{job="neap", instance="a"}', values: '1x200'}
      - {series: 'neap_raft_voters_heard{job="neap", instance="a"}', values: '1x200'}
    alert_rule_test: *quiet
  - name: each fires for what it is for
    interval: 15s
    input_series:
      - {series: 'neap_leader{job="neap", instance="a"}', values: '1x200'}
      - {series: 'neap_nodes_silent{job="neap", instance="a"}', values: '1x200'}
      - {series: 'neap_targets_without_signal{job="neap", instance="a"}', values: '2x200'}
      - {series: 'neap_watch_age_seconds{job="neap", instance="b", resource="pods"}', values: '0+15x200'}
      - {series: 'neap_targets_contested{job="neap", instance="a"}', values: '1x200'}
      - {series: 'neap_scaled_objects_deleting{job="neap", instance="a"}', values: '3x200'}
      - {series: 'neap_scale_writes_total{job="neap", instance="a", result="throttled"}', values: '0+1x200'}
      - {series: 'neap_certificate_not_after_timestamp_seconds{job="neap", instance="a", of="authority"}', values: '500000x200'}
      - {series: 'kube_horizontalpodautoscaler_status_desired_replicas{job="neap", instance="a", namespace="shop", horizontalpodautoscaler="keda-hpa-web"}', values: '10x200'}
      - {series: 'kube_horizontalpodautoscaler_spec_max_replicas{job="neap", instance="a", namespace="shop", horizontalpodautoscaler="keda-hpa-web"}', values: '10x200'}
    alert_rule_test:
      - eval_time: 20m
        alertname: NeapAgentsMissing
        exp_alerts:
          - exp_labels: {severity: warning, job: neap, instance: a}
            exp_annotations:
              summary: Neap agents are missing
              description: 1 nodes or pods of scaled targets have no reporting agent. These pods are not measured.
              runbook: docs/runbook.md#neapagentsmissing
      - eval_time: 20m
        alertname: NeapSignalsStale
        exp_alerts:
          - exp_labels: {severity: warning, job: neap, instance: a}
            exp_annotations:
              summary: Triggers have no value
              description: 2 targets have a trigger without a value. They are not scaled down.
              runbook: docs/runbook.md#neapsignalsstale
      - eval_time: 20m
        alertname: NeapWatchStale
        exp_alerts:
          - exp_labels: {severity: warning, job: neap, instance: b, resource: pods}
            exp_annotations:
              summary: A Neap coordinator may have outdated objects
              description: b has not been able to read pods for 20m 0s. While it leads, targets that depend on them are not scaled down.
              runbook: docs/runbook.md#neapwatchstale
      - eval_time: 20m
        alertname: NeapAtMax
        exp_alerts:
          - exp_labels: {severity: warning, job: neap, instance: a, namespace: shop, horizontalpodautoscaler: keda-hpa-web}
            exp_annotations:
              summary: A target is at its maximum number of replicas
              description: shop/keda-hpa-web has needed its maximum of 10 replicas for 15 minutes.
              runbook: docs/runbook.md#neapatmax
      - eval_time: 20m
        alertname: NeapTargetContested
        exp_alerts:
          - exp_labels: {severity: warning, job: neap, instance: a}
            exp_annotations:
              summary: Another client keeps changing the replicas of a target
              description: Another client keeps changing the replicas of 1 targets. Neap writes them at most once in 15 s.
              runbook: docs/runbook.md#neaptargetcontested
      - eval_time: 20m
        alertname: NeapApiThrottled
        exp_alerts:
          - exp_labels: {severity: warning, job: neap, instance: a, result: throttled}
            exp_annotations:
              summary: The API server throttles scale writes
              description: The API server answered 20 scale writes of a with 429 in the last 5 minutes. They are delayed.
              runbook: docs/runbook.md#neapapithrottled
      - eval_time: 20m
        alertname: NeapCertificateExpires
        exp_alerts:
          - exp_labels: {severity: critical, job: neap, instance: a, of: authority}
            exp_annotations:
              summary: A Neap certificate expires within seven days
              description: The certificate of the authority on a expires in 5d 18h 33m 20s and was not renewed.
              runbook: docs/runbook.md#neapcertificateexpires
      - eval_time: 20m
        alertname: NeapDeletionBlocked
        exp_alerts:
          - exp_labels: {severity: critical, job: neap, instance: a}
            exp_annotations:
              summary: ScaledObjects are being deleted, and their deletion does not complete
              description: 3 ScaledObjects are being deleted. If their CustomResourceDefinition is being deleted, all of them will be lost.
              runbook: docs/runbook.md#neapdeletionblocked
  - name: scaling is held or paused
    interval: 15s
    input_series:
      - {series: 'neap_leader{job="neap", instance="a"}', values: '1x300'}
      - {series: 'neap_targets_scale_down_held{job="neap", instance="a"}', values: '12x300'}
      - {series: 'neap_targets_paused{job="neap", instance="a"}', values: '3x300'}
    alert_rule_test:
      - eval_time: 2m
        alertname: NeapScaleDownHeld
        exp_alerts:
          - exp_labels: {severity: warning, job: neap, instance: a}
            exp_annotations:
              summary: A metrics server seems to have lost its data
              description: Most targets of a metrics server became inactive at the same time. Neap keeps the replicas of 12 targets for at most an hour.
              runbook: docs/runbook.md#neapscaledownheld
      - {eval_time: 55m, alertname: NeapPaused}
      - eval_time: 65m
        alertname: NeapPaused
        exp_alerts:
          - exp_labels: {severity: warning, job: neap, instance: a}
            exp_annotations:
              summary: Scaling has been paused for an hour
              description: 3 targets keep their replicas until somebody runs neap resume.
              runbook: docs/runbook.md#neappaused
  - name: a lost majority, with a leader that does not know it yet
    interval: 15s
    input_series:
      - {series: 'neap_leader{job="neap", instance="a"}', values: '0x200'}
      - {series: 'neap_raft_voters{job="neap", instance="a"}', values: '3x200'}
      - {series: 'neap_raft_voters_heard{job="neap", instance="a"}', values: '1x200'}
    alert_rule_test:
      - eval_time: 2m
        alertname: NeapNoLeader
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations: &no_leader
              summary: Neap has no leader
              description: No coordinator is the leader. Workloads are not scaled and keep their replicas.
              runbook: docs/runbook.md#neapnoleader
      - eval_time: 2m
        alertname: NeapNoQuorum
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: The Neap coordinators have no quorum
              description: No coordinator is in contact with a majority of the voters. Workloads are not scaled until a majority is back.
              runbook: docs/runbook.md#neapnoquorum
  - name: of five replicas the leader alone is not scraped
    interval: 15s
    input_series:
      - {series: 'neap_raft_voters{job="neap", instance="b"}', values: '5x200'}
      - {series: 'neap_raft_voters_heard{job="neap", instance="b"}', values: '2x200'}
      - {series: 'neap_raft_is_leader{job="neap", instance="b"}', values: '0x200'}
    alert_rule_test:
      - {eval_time: 2m, alertname: NeapNoQuorum}
  - name: of five replicas a leader has kept one
    interval: 15s
    input_series:
      - {series: 'neap_raft_voters{job="neap", instance="a"}', values: '5x200'}
      - {series: 'neap_raft_voters_heard{job="neap", instance="a"}', values: '2x200'}
      - {series: 'neap_raft_is_leader{job="neap", instance="a"}', values: '1x200'}
      - {series: 'neap_raft_voters_heard{job="neap", instance="b"}', values: '2x200'}
      - {series: 'neap_raft_is_leader{job="neap", instance="b"}', values: '0x200'}
    alert_rule_test:
      - eval_time: 2m
        alertname: NeapNoQuorum
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations: &no_quorum
              summary: The Neap coordinators have no quorum
              description: No coordinator is in contact with a majority of the voters. Workloads are not scaled until a majority is back.
              runbook: docs/runbook.md#neapnoquorum
  - name: of three replicas the one that is left follows nobody
    interval: 15s
    input_series:
      - {series: 'neap_raft_voters{job="neap", instance="b"}', values: '3x200'}
      - {series: 'neap_raft_voters_heard{job="neap", instance="b"}', values: '1x200'}
      - {series: 'neap_raft_is_leader{job="neap", instance="b"}', values: '0x200'}
    alert_rule_test:
      - eval_time: 2m
        alertname: NeapNoQuorum
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations: *no_quorum
  - name: no coordinator at all
    interval: 15s
    input_series:
      - {series: 'up{job="other"}', values: '1x200'}
    alert_rule_test:
      - eval_time: 2m
        alertname: NeapNoLeader
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations: *no_leader
  - name: adopted HPAs that are refused or fail are named
    interval: 15s
    input_series:
      - {series: 'neap_leader{job="neap", instance="a"}', values: '1x200'}
      - {series: 'neap_adopted_hpa{job="neap", instance="a", namespace="shop", hpa="web"}', values: '1x200'}
      - {series: 'neap_adopted_hpa{job="neap", instance="b", namespace="shop", hpa="web"}', values: '1x200'}
      - {series: 'neap_adoption_refused{job="neap", instance="a", namespace="shop", hpa="web"}', values: '1x200'}
      - {series: 'neap_adopted_hpa{job="neap", instance="a", namespace="shop", hpa="cart"}', values: '1x200'}
      - {series: 'neap_adoption_refused{job="neap", instance="a", namespace="shop", hpa="annotated"}', values: '1x200'}
      - {series: 'neap_adopted_hpa_failing{job="neap", instance="a", namespace="shop", hpa="cart"}', values: '1x200'}
    alert_rule_test:
      - eval_time: 3m
        alertname: NeapAdoptedHpaNotScaled
        exp_alerts: &web_not_scaled
          - exp_labels: {severity: critical, namespace: shop, hpa: web}
            exp_annotations:
              summary: Nothing scales an adopted HPA
              description: The HPA controller is disabled for shop/web, and Neap has no leader or refuses it. "neap handback hpa/web -n shop" enables the controller.
              runbook: docs/runbook.md#neapadoptedhpanotscaled
      - eval_time: 6m
        alertname: NeapAdoptedHpaFailing
        exp_alerts:
          - exp_labels: {severity: warning, namespace: shop, hpa: cart}
            exp_annotations:
              summary: Neap cannot read a metric of an adopted HPA, or scale its target
              description: shop/cart is not scaled down, and may not be scaled up.
              runbook: docs/runbook.md#neapadoptedhpafailing
      - eval_time: 6m
        alertname: NeapAdoptionRefused
        exp_alerts:
          - exp_labels: {severity: warning, namespace: shop, hpa: annotated}
            exp_annotations:
              summary: The adoption of an HPA is incomplete
              description: Neap does not scale shop/annotated, and the HPA controller may be disabled in one direction.
              runbook: docs/runbook.md#neapadoptionrefused
  - name: adopted HPAs are named for as long as every coordinator is dead
    interval: 1m
    input_series:
      - {series: 'neap_leader{job="neap", instance="a"}', values: '1x10 stale _x120 1x10 0x10'}
      # The first is handed back during the outage, and the second before it.
      - {series: 'neap_adopted_hpa{job="neap", instance="a", namespace="shop", hpa="web"}', values: '1x10 stale'}
      - {series: 'neap_adopted_hpa{job="neap", instance="a", namespace="shop", hpa="cart"}', values: '1x9 stale'}
    alert_rule_test:
      - {eval_time: 12m, alertname: NeapAdoptedHpaNotScaled}
      - {eval_time: 14m, alertname: NeapAdoptedHpaNotScaled, exp_alerts: *web_not_scaled}
      - {eval_time: 130m, alertname: NeapAdoptedHpaNotScaled, exp_alerts: *web_not_scaled}
      - {eval_time: 133m, alertname: NeapAdoptedHpaNotScaled}
      - {eval_time: 150m, alertname: NeapAdoptedHpaNotScaled}
