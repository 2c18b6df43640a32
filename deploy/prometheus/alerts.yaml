# Alerting rules for Weir. They select `job="weir"`. After editing, run `scripts/alerts` to update the Kustomize and Helm copies.
#
# Cluster-wide alerts group by `namespace` and `service`, which the Prometheus Operator and prometheus.yaml set. Clusters scraped
# by one Prometheus must differ in one of these labels. Without them, all nodes are treated as one cluster.
groups:
  - name: weir
    rules:
      - alert: WeirLimitExceeded
        expr: max by (namespace, service, rule, period) (weir_window_excess_ratio{job="weir", mode!="local"}) > 0.05
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Rule {{ $labels.rule }} exceeds its limit by {{ $value | humanizePercentage }}"
          description: "Check for a network partition (WeirClusterSplit) or traffic bursts. /v1/audit lists the affected clients. Bounded mode never exceeds a limit."
          runbook_url: https://github.com/weir-gateway/weir/blob/main/docs/runbook.md#weirlimitexceeded

      - alert: WeirBurstProtectionDegraded
        expr: weir_burst_protection_degraded{job="weir"} == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Burst protection between {{ $labels.instance }} and peer {{ $labels.peer }} is degraded: {{ $labels.reason }}"
          description: "Bursts can exceed limits. Depending on the reason, allow UDP between the nodes, fix the MTU, raise sync.confirmation_wait or finish the upgrade. `weir status` gives the remedy."
          runbook_url: https://github.com/weir-gateway/weir/blob/main/docs/runbook.md#weirburstprotectiondegraded

      - alert: WeirLeaseTimeouts
        expr: rate(weir_confirmation_waits_overdue_total{job="weir"}[5m]) > 0 or rate(weir_ratelimit_confirmation_waits_overdue_total{job="weir"}[5m]) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Requests on {{ $labels.instance }} time out waiting for leases"
          description: "These requests are decided without burst protection. Check for packet loss and CPU throttling, and compare weir_peer_round_trip_seconds with sync.confirmation_wait."
          runbook_url: https://github.com/weir-gateway/weir/blob/main/docs/runbook.md#weirleasetimeouts

      - alert: WeirClusterSplit
        expr: count by (namespace, service) (up{job="weir"} == 1) - 1 > min by (namespace, service) (weir_peers_live{job="weir"})
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "A node of {{ $labels.namespace }}/{{ $labels.service }} cannot reach all of its peers"
          description: "Each partition counts separately, so limits can be exceeded. Check that UDP is allowed between nodes and that all use the same cluster ID and gossip key. /v1/peers lists each node's peers."
          runbook_url: https://github.com/weir-gateway/weir/blob/main/docs/runbook.md#weirclustersplit

      - alert: WeirNodeDown
        expr: up{job="weir"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is down"
          description: "In bounded mode, its unused allowance is unavailable until it returns."
          runbook_url: https://github.com/weir-gateway/weir/blob/main/docs/runbook.md#weirnodedown

      # Undiscovered targets have no `up` series, so no other alert would fire.
      - alert: WeirAbsent
        expr: absent(up{job="weir"} == 1)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus cannot scrape any Weir node"
          description: "All nodes are down or service discovery is failing. On Kubernetes, check that Prometheus selects the ServiceMonitor and that its namespace may access the admin port. See docs/monitoring.md."
          runbook_url: https://github.com/weir-gateway/weir/blob/main/docs/runbook.md#weirabsent

      - alert: WeirNodeNotReady
        expr: weir_ready{job="weir"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is not ready"
          description: "/readyz returns the reason."
          runbook_url: https://github.com/weir-gateway/weir/blob/main/docs/runbook.md#weirnodenotready

      - alert: WeirConfigurationsDiffer
        expr: max by (namespace, service) (weir_config_mismatch{job="weir"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Nodes of {{ $labels.namespace }}/{{ $labels.service }} have different rules"
          description: "Nodes with different rules may count separately. /v1/peers shows which nodes differ."
          runbook_url: https://github.com/weir-gateway/weir/blob/main/docs/runbook.md#weirconfigurationsdiffer

      - alert: WeirCredentialsDiffer
        expr: max by (namespace, service) (weir_problems{job="weir", code="credentials-differ"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Nodes of {{ $labels.namespace }}/{{ $labels.service }} have different consumers or credentials"
          description: "A revoked key may still work on some nodes. `weir status` names them."
          runbook_url: https://github.com/weir-gateway/weir/blob/main/docs/runbook.md#weircredentialsdiffer

      - alert: WeirPolicyNotEnforced
        expr: max by (namespace, service, objects) (weir_kubernetes_unenforced{job="weir"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.service }} does not enforce some {{ $labels.objects }} as written"
          description: "A limit or access rule is invalid or unsupported. `weir status` names the resource."
          runbook_url: https://github.com/weir-gateway/weir/blob/main/docs/runbook.md#weirpolicynotenforced

      - alert: WeirKubernetesForbidden
        expr: weir_kubernetes_forbidden{job="weir"} > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} may not read required Kubernetes resources"
          description: "Changes are not applied, and new pods stay unready or close the affected routes. `weir status` names the resource types."
          runbook_url: https://github.com/weir-gateway/weir/blob/main/docs/runbook.md#weirkubernetesforbidden

      - alert: WeirKubernetesStalled
        expr: weir_problems{job="weir", code="kubernetes-stalled"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not apply changes of Kubernetes routes"
          description: "The previous routes of the affected namespaces are served, and deleted ones return 503. The log shows why policies cannot be listed."
          runbook_url: https://github.com/weir-gateway/weir/blob/main/docs/runbook.md#weirkubernetesstalled

      - alert: WeirReloadRefused
        expr: weir_config_last_reload_successful{job="weir"} == 0
        # During a rollout, old pods reject a file that requires a restart until they are replaced.
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} failed to reload its configuration"
          description: "The previous configuration remains active, but a restarted node loads the new file and may fail to start. The log lists each error or key that requires a restart. Validate the file with `weir check`."
          runbook_url: https://github.com/weir-gateway/weir/blob/main/docs/runbook.md#weirreloadrefused

      - alert: WeirSnapshotFails
        expr: weir_problems{job="weir", code="snapshot-write-failed"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot write snapshots"
          description: "A stop of all nodes would lose quotas, usage and bans. Check the free space and the permissions of the snapshot directory."
          runbook_url: https://github.com/weir-gateway/weir/blob/main/docs/runbook.md#weirsnapshotfails

      - alert: WeirSnapshotUnreadable
        expr: weir_problems{job="weir", code="snapshot-unreadable"} > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} could not load its snapshot"
          description: "Unless a peer had them, quotas, usage and bans are missing. The file is kept, and `weir status` names it and the cause."
          runbook_url: https://github.com/weir-gateway/weir/blob/main/docs/runbook.md#weirsnapshotunreadable

      - alert: WeirCertificateEnds
        # A short-lived certificate is reported only in the last quarter of its lifetime.
        expr: >-
          weir_certificate_not_after_seconds{job="weir"} - time() < 14 * 86400
          unless weir_certificate_not_after_seconds{job="weir"} - time()
          >= (weir_certificate_not_after_seconds{job="weir"} - weir_certificate_not_before_seconds{job="weir"}) / 4
        labels: {severity: warning}
        annotations:
          summary: "Certificate {{ $labels.file }} expires in {{ $value | humanizeDuration }}"
          description: "Renew the certificate and replace its files. No restart is needed."
          runbook_url: https://github.com/weir-gateway/weir/blob/main/docs/runbook.md#weircertificateends

      - alert: WeirCertificateRefused
        expr: weir_certificates_refused{job="weir"} > 0
        # A certificate and its key may be replaced at slightly different times.
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} failed to reload a certificate"
          description: "The previous certificate remains in use, but a restarted node will fail to start. The log and `weir check` report the file and the error."
          runbook_url: https://github.com/weir-gateway/weir/blob/main/docs/runbook.md#weircertificaterefused

      - alert: WeirClocksDiffer
        expr: max by (namespace, service) (abs(weir_peer_clock_offset_seconds{job="weir"})) > 0.5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Clock skew in {{ $labels.namespace }}/{{ $labels.service }} is {{ $value | humanizeDuration }}"
          description: "Windows start at different times, and the bounded mode guarantee holds only up to `bounded.skew`. Check NTP."
          runbook_url: https://github.com/weir-gateway/weir/blob/main/docs/runbook.md#weirclocksdiffer

      - alert: WeirTableFull
        expr: rate(weir_keys_evicted_total{job="weir"}[5m]) > 0 or rate(weir_keys_refused_total{job="weir"}[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The counter table of {{ $labels.instance }} is full"
          description: "New clients may be rate limited early. Increase `limits.max_keys` and the memory limit. See Sizing in docs/kubernetes.md."
          runbook_url: https://github.com/weir-gateway/weir/blob/main/docs/runbook.md#weirtablefull

      - alert: WeirBansDropped
        expr: increase(weir_bans_dropped_total{job="weir"}[10m]) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has no room for more bans"
          description: "Some clients that should be banned are not. Increase `limits.max_keys`, or shorten `ban.for`."
          runbook_url: https://github.com/weir-gateway/weir/blob/main/docs/runbook.md#weirbansdropped

      - alert: WeirKeysOverflow
        expr: increase(weir_rule_overflow_denied_total{job="weir"}[10m]) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has no room for more keys of rule {{ $labels.rule }}"
          description: "Requests within their limits are denied. Increase `limits.max_keys` and the memory limit."
          runbook_url: https://github.com/weir-gateway/weir/blob/main/docs/runbook.md#weirkeysoverflow

      - alert: WeirMemoryPressure
        expr: increase(weir_memory_rejected_requests_total{job="weir"}[10m]) > 0 or increase(weir_memory_closed_connections_total{job="weir"}[10m]) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is near its memory budget"
          description: "It rejects requests with 503, or closes connections. Increase the memory limit or `proxy.memory_bytes_max`, or add nodes."
          runbook_url: https://github.com/weir-gateway/weir/blob/main/docs/runbook.md#weirmemorypressure

      - alert: WeirConnectionsFull
        expr: weir_problems{job="weir", code="connections-full"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has reached its connection limit"
          description: "New clients wait for a connection. Raise `proxy.connections_max` and restart, or add nodes."
          runbook_url: https://github.com/weir-gateway/weir/blob/main/docs/runbook.md#weirconnectionsfull

      # The urgent findings that no other alert covers.
      - alert: WeirUrgentFinding
        expr: weir_problems{job="weir", code=~"allowance-lost|check-without-key|client-limits-not-enforced|concurrency-not-enforced|count-saturated|no-allowance|no-configuration|peers-ignore-clients|send-queue-full|signing-keys-missing|too-many-members|too-many-replicas|too-many-windows"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} reports {{ $labels.code }}"
          description: "Limits or authentication do not work as configured. `weir status` gives the cause and the remedy."
          runbook_url: https://github.com/weir-gateway/weir/blob/main/docs/runbook.md#weirurgentfinding

      - alert: WeirForeignGossip
        expr: sum by (namespace, service) (rate(weir_gossip_dropped_total{job="weir", reason=~"too_short|unknown_version|protection_mismatch|unknown_key|bad_tag|wrong_cluster"}[5m])) > 0.2
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.service }} receives gossip that fails decryption or authentication"
          description: "The sender may belong to another cluster, use an old key, or be unauthorized. Check the `reason` label of weir_gossip_dropped_total."
          runbook_url: https://github.com/weir-gateway/weir/blob/main/docs/runbook.md#weirforeigngossip

      - alert: WeirWithoutShare
        expr: rate(weir_denied_without_share_total{job="weir"}[5m]) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} denies requests because it has no share of a bounded limit"
          description: "It depends on allowance from peers and receives too little. `weir roster` shows the cause. Remove a permanently lost node with `weir roster forget`."
          runbook_url: https://github.com/weir-gateway/weir/blob/main/docs/runbook.md#weirwithoutshare

      - alert: WeirMemberMissing
        expr: max by (namespace, service) (weir_roster_members_missing{job="weir"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A bounded mode roster member of {{ $labels.namespace }}/{{ $labels.service }} is missing"
          description: "Its share is unavailable, and restarting the remaining nodes would deny all requests. If it will not return, run `weir roster forget` before any restart."
          runbook_url: https://github.com/weir-gateway/weir/blob/main/docs/runbook.md#weirmembermissing

      - alert: WeirUpstreamDown
        expr: weir_upstream_panic{job="weir"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Upstream {{ $labels.upstream }} has no healthy endpoint"
          description: "Weir sends requests to all endpoints regardless of health (panic mode). Applies only to upstreams with `health` configured."
          runbook_url: https://github.com/weir-gateway/weir/blob/main/docs/runbook.md#weirupstreamdown

      - alert: WeirErrors
        expr: |
          sum by (namespace, service, upstream) (rate(weir_requests_total{job="weir", status_class="5xx"}[5m]))
            / sum by (namespace, service, upstream) (rate(weir_requests_total{job="weir"}[5m])) > 0.05
          and sum by (namespace, service, upstream) (rate(weir_requests_total{job="weir"}[5m])) > 0.2
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value | humanizePercentage }} of requests to upstream {{ $labels.upstream }} of {{ $labels.namespace }}/{{ $labels.service }} return 5xx"
          description: "weir_requests_total shows the affected routes. weir_upstream_failures_total shows connection failures and timeouts; if it is flat, the upstream itself returns the errors."
          runbook_url: https://github.com/weir-gateway/weir/blob/main/docs/runbook.md#weirerrors

      # The rule must have been scraped for most of the hour that it is compared with. Its decisions show that if it denied nothing.
      - alert: WeirDeniesMore
        expr: |
          sum by (namespace, service, rule) (rate(weir_rule_denied_total{job="weir"}[10m])) > 1
          and count_over_time((
            sum by (namespace, service, rule) (weir_rule_denied_total{job="weir"})
            or sum by (namespace, service, rule) (weir_decisions_total{job="weir"})
          )[1h:5m] offset 1h) >= 9
          unless sum by (namespace, service, rule) (rate(weir_rule_denied_total{job="weir"}[10m]))
            <= 5 * sum by (namespace, service, rule) (rate(weir_rule_denied_total{job="weir"}[1h] offset 1h))
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Rule {{ $labels.rule }} denies {{ $value | humanize }} requests per second, far more than an hour ago"
          description: "`weir limits top` lists the rate-limited clients. Check for a faulty client or a limit that is too low."
          runbook_url: https://github.com/weir-gateway/weir/blob/main/docs/runbook.md#weirdeniesmore

      - alert: WeirClientNearLimit
        expr: max by (namespace, service, rule, period) (weir_window_fullest_ratio{job="weir"}) > 0.9
        for: 1h
        labels: {severity: info}
        annotations:
          summary: "A client has used over 90% of the {{ $labels.period }} limit of rule {{ $labels.rule }} for an hour"
          description: "`weir limits top` identifies the client. It will be rate limited if its traffic grows."
          runbook_url: https://github.com/weir-gateway/weir/blob/main/docs/runbook.md#weirclientnearlimit

      - alert: WeirModeForgotten
        expr: max by (namespace, service) (weir_sync_mode_overridden{job="weir"}) == 1
        for: 1d
        labels: {severity: warning}
        annotations:
          summary: "The sync mode of {{ $labels.namespace }}/{{ $labels.service }} has differed from the configuration for a day"
          description: "The mode was set with `weir mode`. Revert it or add it to the configuration, because the runtime change is lost when all nodes restart."
          runbook_url: https://github.com/weir-gateway/weir/blob/main/docs/runbook.md#weirmodeforgotten
