# Alerts that take too long for ./scripts/suites/monitoring. Run: promtool test rules deploy/prometheus/alerts.test.yaml
rule_files: [alerts.yaml]
evaluation_interval: 1m
tests:
  - name: a failed reload fires only after a rollout would have finished
    interval: 1m
    input_series:
      - series: weir_config_last_reload_successful{job="weir", instance="upgraded"}
        values: 1 0x8 1x20
      - series: weir_config_last_reload_successful{job="weir", instance="refuses"}
        values: 1 0x20
    alert_rule_test:
      - {eval_time: 9m, alertname: WeirReloadRefused, exp_alerts: []}
      - eval_time: 12m
        alertname: WeirReloadRefused
        exp_alerts:
          - exp_labels: {severity: warning, job: weir, instance: refuses}
            exp_annotations:
              summary: refuses failed to reload its configuration
              description: "The previous configuration remains active, but a restarted node loads the new file and may fail to start. The log lists each error or key that requires a restart. Validate the file with `weir check`."
              runbook_url: https://github.com/weir-gateway/weir/blob/main/docs/runbook.md#weirreloadrefused

  - name: an unreadable snapshot fires at once, and a failed write only if it lasts
    interval: 1m
    input_series:
      - series: weir_problems{job="weir", instance="a", code="snapshot-write-failed"}
        values: 1x10
      - series: weir_problems{job="weir", instance="recovers", code="snapshot-write-failed"}
        values: 1 1 stale
      - series: weir_problems{job="weir", instance="b", code="snapshot-unreadable"}
        values: 1x10
    alert_rule_test:
      - {eval_time: 4m, alertname: WeirSnapshotFails, exp_alerts: []}
      - eval_time: 6m
        alertname: WeirSnapshotFails
        exp_alerts:
          - exp_labels: {severity: warning, job: weir, instance: a, code: snapshot-write-failed}
            exp_annotations:
              summary: a cannot write snapshots
              description: "A stop of all nodes would lose quotas, usage and bans. Check the free space and the permissions of the snapshot directory."
              runbook_url: https://github.com/weir-gateway/weir/blob/main/docs/runbook.md#weirsnapshotfails
      - eval_time: 1m
        alertname: WeirSnapshotUnreadable
        exp_alerts:
          - exp_labels: {severity: warning, job: weir, instance: b, code: snapshot-unreadable}
            exp_annotations:
              summary: b could not load its snapshot
              description: "Unless a peer had them, quotas, usage and bans are missing. The file is kept, and `weir status` names it and the cause."
              runbook_url: https://github.com/weir-gateway/weir/blob/main/docs/runbook.md#weirsnapshotunreadable

  - name: differing credentials fire only after a rollout would have finished
    interval: 1m
    input_series:
      - series: weir_problems{job="weir", namespace="shop", service="weir", code="credentials-differ"}
        values: 1x20
      - series: weir_problems{job="weir", namespace="other", service="weir", code="alone"}
        values: 1x20
    alert_rule_test:
      - {eval_time: 14m, alertname: WeirCredentialsDiffer, exp_alerts: []}
      - eval_time: 16m
        alertname: WeirCredentialsDiffer
        exp_alerts:
          - exp_labels: {severity: warning, namespace: shop, service: weir}
            exp_annotations:
              summary: Nodes of shop/weir have different consumers or credentials
              description: "A revoked key may still work on some nodes. `weir status` names them."
              runbook_url: https://github.com/weir-gateway/weir/blob/main/docs/runbook.md#weircredentialsdiffer

  - name: WeirAbsent does not fire while one node is up
    interval: 1m
    input_series:
      - series: up{job="weir", instance="a"}
        values: 1x20
      - series: up{job="weir", instance="b"}
        values: 0x20
    alert_rule_test:
      - {eval_time: 20m, alertname: WeirAbsent, exp_alerts: []}

  - name: WeirAbsent fires without targets and ignores other jobs
    interval: 1m
    input_series:
      - series: up{job="other", instance="a"}
        values: 1x20
    alert_rule_test:
      - {eval_time: 4m, alertname: WeirAbsent, exp_alerts: []}
      - eval_time: 6m
        alertname: WeirAbsent
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: Prometheus cannot scrape any Weir node
              description: "All nodes are down or service discovery is failing. On Kubernetes, check that Prometheus selects the ServiceMonitor and that its namespace may access the admin port. See docs/monitoring.md."
              runbook_url: https://github.com/weir-gateway/weir/blob/main/docs/runbook.md#weirabsent

  - name: a spike in denials fires, and a steady rate, a new rule or a new Prometheus does not
    interval: 1m
    input_series:
      - series: weir_rule_denied_total{job="weir", service="s", rule="jumps", reason="limit"}
        values: 0+6x120 720+600x60
      - series: weir_rule_denied_total{job="weir", service="s", rule="usual", reason="limit"}
        values: 0+600x180
      - series: weir_rule_denied_total{job="weir", service="s", rule="new", reason="limit"}
        values: _x120 0+600x60
      - series: weir_rule_denied_total{job="weir", service="s", rule="short-history", reason="limit"}
        values: _x80 0+600x100
      - series: weir_decisions_total{job="weir", service="s", rule="first-denials", outcome="admitted"}
        values: 0+600x180
      - series: weir_rule_denied_total{job="weir", service="s", rule="first-denials", reason="limit"}
        values: _x120 0+600x60
    alert_rule_test:
      # Prometheus has no history, or too little.
      - {eval_time: 20m, alertname: WeirDeniesMore, exp_alerts: []}
      - {eval_time: 70m, alertname: WeirDeniesMore, exp_alerts: []}
      - {eval_time: 118m, alertname: WeirDeniesMore, exp_alerts: []}
      - eval_time: 150m
        alertname: WeirDeniesMore
        exp_alerts:
          - exp_labels: {severity: warning, service: s, rule: jumps}
            exp_annotations:
              summary: Rule jumps denies 10 requests per second, far more than an hour ago
              description: "`weir limits top` lists the rate-limited clients. Check for a faulty client or a limit that is too low."
              runbook_url: https://github.com/weir-gateway/weir/blob/main/docs/runbook.md#weirdeniesmore
          - exp_labels: {severity: warning, service: s, rule: first-denials}
            exp_annotations:
              summary: Rule first-denials denies 10 requests per second, far more than an hour ago
              description: "`weir limits top` lists the rate-limited clients. Check for a faulty client or a limit that is too low."
              runbook_url: https://github.com/weir-gateway/weir/blob/main/docs/runbook.md#weirdeniesmore

  - name: a mode override fires after one day
    interval: 4m
    input_series:
      - series: weir_sync_mode_overridden{job="weir", namespace="n", service="s"}
        values: 1x400
    alert_rule_test:
      - {eval_time: 23h, alertname: WeirModeForgotten, exp_alerts: []}
      - eval_time: 25h
        alertname: WeirModeForgotten
        exp_alerts:
          - exp_labels: {severity: warning, namespace: n, service: s}
            exp_annotations:
              summary: The sync mode of n/s has differed from the configuration for a day
              description: "The mode was set with `weir mode`. Revert it or add it to the configuration, because the runtime change is lost when all nodes restart."
              runbook_url: https://github.com/weir-gateway/weir/blob/main/docs/runbook.md#weirmodeforgotten

  - name: degraded burst protection names the peer, but not during a short rollout
    interval: 1m
    input_series:
      - series: weir_burst_protection_degraded{job="weir", instance="a", peer="b", reason="unreachable"}
        values: 1x20
      - series: weir_burst_protection_degraded{job="weir", instance="a", peer="c", reason="old-frame-version"}
        values: 1x5 stale
    alert_rule_test:
      - eval_time: 12m
        alertname: WeirBurstProtectionDegraded
        exp_alerts:
          - exp_labels: {severity: warning, job: weir, instance: a, peer: b, reason: unreachable}
            exp_annotations:
              summary: "Burst protection between a and peer b is degraded: unreachable"
              description: "Bursts can exceed limits. Depending on the reason, allow UDP between the nodes, fix the MTU, raise sync.confirmation_wait or finish the upgrade. `weir status` gives the remedy."
              runbook_url: https://github.com/weir-gateway/weir/blob/main/docs/runbook.md#weirburstprotectiondegraded

  - name: lease timeouts fire when they persist, but not for one failover
    interval: 1m
    input_series:
      - series: weir_confirmation_waits_overdue_total{job="weir", instance="failover"}
        values: 0x2 40x30
      - series: weir_ratelimit_confirmation_waits_overdue_total{job="weir", instance="lossy"}
        values: 0+3x32
    alert_rule_test:
      - eval_time: 20m
        alertname: WeirLeaseTimeouts
        exp_alerts:
          - exp_labels: {severity: warning, job: weir, instance: lossy}
            exp_annotations:
              summary: Requests on lossy time out waiting for leases
              description: "These requests are decided without burst protection. Check for packet loss and CPU throttling, and compare weir_peer_round_trip_seconds with sync.confirmation_wait."
              runbook_url: https://github.com/weir-gateway/weir/blob/main/docs/runbook.md#weirleasetimeouts

  - name: Kubernetes problems fire after five minutes, and a policy once per cluster
    interval: 1m
    input_series:
      - series: weir_kubernetes_unenforced{job="weir", namespace="n", service="s", instance="a", objects="kongplugins"}
        values: 1x10
      - series: weir_kubernetes_unenforced{job="weir", namespace="n", service="s", instance="b", objects="kongplugins"}
        values: 1x10
      - series: weir_kubernetes_unenforced{job="weir", namespace="n", service="s", instance="a", objects="ingresses"}
        values: 0x10
      - series: weir_kubernetes_forbidden{job="weir", instance="a"}
        values: 1x10
    alert_rule_test:
      - {eval_time: 4m, alertname: WeirPolicyNotEnforced, exp_alerts: []}
      - eval_time: 6m
        alertname: WeirPolicyNotEnforced
        exp_alerts:
          - exp_labels: {severity: warning, namespace: n, service: s, objects: kongplugins}
            exp_annotations:
              summary: n/s does not enforce some kongplugins as written
              description: "A limit or access rule is invalid or unsupported. `weir status` names the resource."
              runbook_url: https://github.com/weir-gateway/weir/blob/main/docs/runbook.md#weirpolicynotenforced
      - eval_time: 6m
        alertname: WeirKubernetesForbidden
        exp_alerts:
          - exp_labels: {severity: critical, job: weir, instance: a}
            exp_annotations:
              summary: a may not read required Kubernetes resources
              description: "Changes are not applied, and new pods stay unready or close the affected routes. `weir status` names the resource types."
              runbook_url: https://github.com/weir-gateway/weir/blob/main/docs/runbook.md#weirkubernetesforbidden

  - name: A single dropped ban or overflow fires, and clears after ten minutes
    interval: 1m
    input_series:
      - series: weir_bans_dropped_total{job="weir", instance="a"}
        values: 0x4 1x20
      - series: weir_rule_overflow_denied_total{job="weir", instance="a", rule="api"}
        values: 0x4 1x20
      - series: weir_rule_overflow_denied_total{job="weir", instance="a", rule="idle"}
        values: 0x25
    alert_rule_test:
      - {eval_time: 4m, alertname: WeirBansDropped, exp_alerts: []}
      - eval_time: 7m
        alertname: WeirBansDropped
        exp_alerts:
          - exp_labels: {severity: warning, job: weir, instance: a}
            exp_annotations:
              summary: a has no room for more bans
              description: "Some clients that should be banned are not. Increase `limits.max_keys`, or shorten `ban.for`."
              runbook_url: https://github.com/weir-gateway/weir/blob/main/docs/runbook.md#weirbansdropped
      - {eval_time: 16m, alertname: WeirBansDropped, exp_alerts: []}
      - {eval_time: 4m, alertname: WeirKeysOverflow, exp_alerts: []}
      - eval_time: 7m
        alertname: WeirKeysOverflow
        exp_alerts:
          - exp_labels: {severity: warning, job: weir, instance: a, rule: api}
            exp_annotations:
              summary: a has no room for more keys of rule api
              description: "Requests within their limits are denied. Increase `limits.max_keys` and the memory limit."
              runbook_url: https://github.com/weir-gateway/weir/blob/main/docs/runbook.md#weirkeysoverflow
      - {eval_time: 16m, alertname: WeirKeysOverflow, exp_alerts: []}

  - name: requests are rejected or connections are closed near the memory budget
    interval: 1m
    input_series:
      - series: weir_memory_rejected_requests_total{job="weir", instance="a"}
        values: 0x4 1x20
      - series: weir_memory_rejected_requests_total{job="weir", instance="b"}
        values: 0x25
      - series: weir_memory_closed_connections_total{job="weir", instance="b"}
        values: 0x4 1x20
    alert_rule_test:
      - {eval_time: 4m, alertname: WeirMemoryPressure, exp_alerts: []}
      - eval_time: 7m
        alertname: WeirMemoryPressure
        exp_alerts:
          - exp_labels: {severity: warning, job: weir, instance: a}
            exp_annotations:
              summary: a is near its memory budget
              description: "It rejects requests with 503, or closes connections. Increase the memory limit or `proxy.memory_bytes_max`, or add nodes."
              runbook_url: https://github.com/weir-gateway/weir/blob/main/docs/runbook.md#weirmemorypressure
          - exp_labels: {severity: warning, job: weir, instance: b}
            exp_annotations:
              summary: b is near its memory budget
              description: "It rejects requests with 503, or closes connections. Increase the memory limit or `proxy.memory_bytes_max`, or add nodes."
              runbook_url: https://github.com/weir-gateway/weir/blob/main/docs/runbook.md#weirmemorypressure
      - {eval_time: 16m, alertname: WeirMemoryPressure, exp_alerts: []}

  - name: a node that does not report the start of the validity fires 14 days before the end
    interval: 1m
    input_series:
      - series: weir_certificate_not_after_seconds{job="weir", instance="old", file="a.pem"}
        values: 86400x5
      - series: weir_certificate_not_after_seconds{job="weir", instance="new", file="a.pem"}
        values: 86400x5
      - series: weir_certificate_not_before_seconds{job="weir", instance="new", file="a.pem"}
        values: 0x5
    alert_rule_test:
      - eval_time: 1m
        alertname: WeirCertificateEnds
        exp_alerts:
          - exp_labels: {severity: warning, job: weir, instance: old, file: a.pem}
            exp_annotations:
              summary: Certificate a.pem expires in 23h 59m 0s
              description: Renew the certificate and replace its files. No restart is needed.
              runbook_url: https://github.com/weir-gateway/weir/blob/main/docs/runbook.md#weircertificateends

  - name: a short-lived certificate fires only in the last quarter of its lifetime
    interval: 1m
    input_series:
      - series: weir_certificate_not_before_seconds{job="weir", instance="a", file="a.pem"}
        values: 0x60
      - series: weir_certificate_not_after_seconds{job="weir", instance="a", file="a.pem"}
        values: 3600x60
    alert_rule_test:
      - {eval_time: 44m, alertname: WeirCertificateEnds, exp_alerts: []}
      - eval_time: 46m
        alertname: WeirCertificateEnds
        exp_alerts:
          - exp_labels: {severity: warning, job: weir, instance: a, file: a.pem}
            exp_annotations:
              summary: Certificate a.pem expires in 14m 0s
              description: Renew the certificate and replace its files. No restart is needed.
              runbook_url: https://github.com/weir-gateway/weir/blob/main/docs/runbook.md#weircertificateends

  - name: urgent findings fire only if they last
    interval: 1m
    input_series:
      - series: weir_problems{job="weir", instance="a", code="kubernetes-stalled"}
        values: 1x10
      - series: weir_problems{job="weir", instance="recovers", code="kubernetes-stalled"}
        values: 1 1 stale
      - series: weir_problems{job="weir", instance="a", code="connections-full"}
        values: 1x10
      - series: weir_problems{job="weir", instance="recovers", code="connections-full"}
        values: 1 1 stale
      - series: weir_problems{job="weir", instance="a", code="signing-keys-missing"}
        values: 1x10
      - series: weir_problems{job="weir", instance="recovers", code="signing-keys-missing"}
        values: 1 1 stale
    alert_rule_test:
      - {eval_time: 4m, alertname: WeirKubernetesStalled, exp_alerts: []}
      - eval_time: 6m
        alertname: WeirKubernetesStalled
        exp_alerts:
          - exp_labels: {severity: warning, job: weir, instance: a, code: kubernetes-stalled}
            exp_annotations:
              summary: a does not apply changes of Kubernetes routes
              description: "The previous routes of the affected namespaces are served, and deleted ones return 503. The log shows why policies cannot be listed."
              runbook_url: https://github.com/weir-gateway/weir/blob/main/docs/runbook.md#weirkubernetesstalled
      - {eval_time: 4m, alertname: WeirConnectionsFull, exp_alerts: []}
      - eval_time: 6m
        alertname: WeirConnectionsFull
        exp_alerts:
          - exp_labels: {severity: warning, job: weir, instance: a, code: connections-full}
            exp_annotations:
              summary: a has reached its connection limit
              description: "New clients wait for a connection. Raise `proxy.connections_max` and restart, or add nodes."
              runbook_url: https://github.com/weir-gateway/weir/blob/main/docs/runbook.md#weirconnectionsfull
      - {eval_time: 4m, alertname: WeirUrgentFinding, exp_alerts: []}
      - eval_time: 6m
        alertname: WeirUrgentFinding
        exp_alerts:
          - exp_labels: {severity: warning, job: weir, instance: a, code: signing-keys-missing}
            exp_annotations:
              summary: a reports signing-keys-missing
              description: "Limits or authentication do not work as configured. `weir status` gives the cause and the remedy."
              runbook_url: https://github.com/weir-gateway/weir/blob/main/docs/runbook.md#weirurgentfinding
