# Prometheus' rules for osvc_ha. docs/monitoring.md names the runbook of each.
groups:
  - name: osvc_ha
    rules:
      - alert: OsvcHaNoLeader
        expr: max by (path) (osvc_ha_has_leader) == 0
        for: 2m
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.path }} has no leader, and takes no writes."}
      - alert: OsvcHaNoQuorum
        expr: osvc_ha_quorum == 0
        for: 2m
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.path }} could not elect a leader, as {{ $labels.instance }} sees it."}
      - alert: OsvcHaListenerClosed
        expr: osvc_ha_listener_closed == 1
        for: 2m
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.listener }} refuses clients on {{ $labels.instance }} ({{ $labels.reason }})."}
      - alert: OsvcHaMemberMissing
        expr: osvc_ha_members_healthy < osvc_ha_members_expected
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.path }} has only {{ $value }} healthy members."}
      - alert: OsvcHaReplicaBehind
        expr: osvc_ha_lag_bytes > 64 * 2^20 or osvc_ha_lag_seconds > 30
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.path }} is far behind its leader on {{ $labels.instance }}."}
      - alert: OsvcHaFollowerSilent
        expr: time() - osvc_ha_last_look_timestamp_seconds > 300
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "The follower of {{ $labels.path }} has made no check on {{ $labels.instance }} for five minutes."}
      - alert: OsvcHaDnsBudgetSpent
        expr: osvc_ha_dns_calls_left == 0
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.path }} may make no call to Cloudflare."}
      - alert: OsvcHaBackupFailed
        expr: osvc_ha_backup_failed == 1
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "The last {{ $labels.task }} of {{ $labels.path }} has failed on {{ $labels.instance }}."}
      - alert: OsvcHaBackupLate
        expr: time() > osvc_ha_backup_due_timestamp_seconds
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "The {{ $labels.task }} of {{ $labels.path }} hangs or has not run on {{ $labels.instance }}."}
      - alert: OsvcHaCertificateExpiring
        expr: time() > osvc_ha_certificate_warning_timestamp_seconds
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "The certificate {{ $labels.name }} of {{ $labels.source }} expires soon on {{ $labels.instance }}."}
      - alert: OsvcHaCertificateExpired
        expr: time() > osvc_ha_certificate_expiry_timestamp_seconds
        for: 1m
        labels: {severity: critical}
        annotations: {summary: "The certificate {{ $labels.name }} of {{ $labels.source }} has expired on {{ $labels.instance }}."}
      - alert: OsvcHaWarning
        expr: osvc_ha_warnings > 0 or osvc_ha_up == 0
        for: 15m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.path }} is not well on {{ $labels.instance }}; see osvc-ha status {{ $labels.system }}."}
