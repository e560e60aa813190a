# Alert rules for a cluster of Kermes. `promtool check rules alerts.yml` reads them,
# `promtool test rules alerts.test.yml` shows when each one fires.
groups:
  - name: kermes
    rules:
      - alert: KermesSilent
        expr: absent(ceph_health_status)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: No monitor reports the cluster's state
          description: Either there is no quorum, or Prometheus cannot reach the leading monitor. `ceph -s` shows which.

      - alert: KermesHealthError
        expr: ceph_health_status == 2
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The cluster's health is HEALTH_ERR
          description: "`ceph health detail`, or the monitor's web page, shows the cause."

      - alert: KermesHealthWarning
        expr: ceph_health_status == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The cluster's health has been HEALTH_WARN for a quarter of an hour
          description: "`ceph health detail`, or the monitor's web page, shows the cause."

      - alert: KermesOsdDown
        expr: (ceph_osd_up == 0) + on (ceph_daemon) group_left (hostname) 0 * ceph_osd_metadata
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.ceph_daemon }} on {{ $labels.hostname }} is down"
          description: Its data is served from other replicas. Check its log and its disk, and start it again.

      - alert: KermesOsdSick
        expr: max by (ceph_daemon, check) (kermes_osd_sick)
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.ceph_daemon }} has a slow or stuck part ({{ $labels.check }})"
          description: "`ceph health detail` names the disk or the link, and says what was done."

      - alert: KermesOsdNearFull
        expr: ceph_osd_stat_bytes_used / ceph_osd_stat_bytes > 0.85
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.ceph_daemon }} is {{ $value | humanizePercentage }} full"
          description: An OSD that is full stops writes to its pools. Add OSDs, or delete data.

      - alert: KermesFullSoon
        expr: >
          predict_linear(ceph_cluster_total_used_bytes[2d], 5 * 86400) > 0.95 * ceph_cluster_total_bytes
          and ceph_cluster_total_used_bytes > 0.5 * ceph_cluster_total_bytes
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: At the growth rate of the last two days, the cluster will be full within five days

      - alert: KermesPgsInactive
        expr: (ceph_pg_total - ceph_pg_active) * on (pool_id) group_left (name) ceph_pool_metadata > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} placement groups of pool {{ $labels.name }} are inactive"
          description: Clients wait for their data. Start the OSDs that hold replicas; `ceph pg dump_stuck` names them.

      - alert: KermesPgsNotClean
        expr: (ceph_pg_total - ceph_pg_clean) * on (pool_id) group_left (name) ceph_pool_metadata > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} placement groups of pool {{ $labels.name }} have been degraded for an hour"
          description: Recovery is automatic if enough OSDs are up and in, and have free space.

      - alert: KermesDataDamaged
        expr: ceph_health_detail{name=~"PG_DAMAGED|PG_LOST|OSD_SCRUB_ERRORS|OBJECT_UNFOUND"} == 1
        labels: {severity: critical}
        annotations:
          summary: Replicas of objects differ or are missing ({{ $labels.name }})
          description: "`ceph health detail` names the placement groups, `ceph pg repair PG` repairs them."

      - alert: KermesSlowOperations
        expr: ceph_daemon_health_metrics{type="SLOW_OPS"} > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} requests are slow at {{ $labels.ceph_daemon }}"
          description: "`ceph tell {{ $labels.ceph_daemon }} dump_historic_slow_ops` shows where the time went."

      - alert: KermesMonitorOut
        expr: ceph_mon_quorum_status == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.ceph_daemon }} is not in the quorum"
          description: The cluster keeps working while a majority of the monitors is in the quorum.

      - alert: KermesClockSkew
        expr: ceph_health_detail{name="MON_CLOCK_SKEW"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The clocks of the monitors differ
          description: Clients' tickets may expire early. Synchronise the hosts' clocks with NTP.
