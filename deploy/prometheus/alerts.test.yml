# promtool test rules alerts.test.yml
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - name: a cluster that is well is quiet
    interval: 1m
    input_series:
      - {series: ceph_health_status, values: 0x90}
      - {series: 'ceph_osd_up{ceph_daemon="osd.0"}', values: 1x90}
      - {series: 'ceph_osd_metadata{ceph_daemon="osd.0",hostname="h0"}', values: 1x90}
      - {series: 'ceph_mon_quorum_status{ceph_daemon="mon.a"}', values: 1x90}
      - {series: 'ceph_health_detail{name="MON_CLOCK_SKEW",severity="HEALTH_WARN"}', values: 0x90}
      - {series: 'ceph_pool_metadata{pool_id="1",name="rbd"}', values: 1x90}
      - {series: 'ceph_pg_total{pool_id="1"}', values: 32x90}
      - {series: 'ceph_pg_active{pool_id="1"}', values: 32x90}
      - {series: 'ceph_pg_clean{pool_id="1"}', values: 32x90}
    alert_rule_test:
      - {eval_time: 80m, alertname: KermesSilent}
      - {eval_time: 80m, alertname: KermesHealthWarning}
      - {eval_time: 80m, alertname: KermesOsdDown}
      - {eval_time: 80m, alertname: KermesPgsNotClean}
      - {eval_time: 80m, alertname: KermesMonitorOut}
      - {eval_time: 80m, alertname: KermesClockSkew}

  - name: an OSD whose device turns slow
    interval: 1m
    input_series:
      - {series: 'kermes_osd_sick{ceph_daemon="osd.2",check="OSD_SLOW_DEVICE"}', values: _x5 0 1 2x20}
    alert_rule_test:
      - {eval_time: 6m, alertname: KermesOsdSick}
      - eval_time: 8m
        alertname: KermesOsdSick
        exp_alerts:
          - exp_labels: {severity: warning, ceph_daemon: osd.2, check: OSD_SLOW_DEVICE}
            exp_annotations:
              summary: osd.2 has a slow or stuck part (OSD_SLOW_DEVICE)
              description: "`ceph health detail` names the disk or the link, and says what was done."

  - name: an OSD that goes down
    interval: 1m
    input_series:
      - {series: ceph_health_status, values: 0x4 1x86}
      - {series: 'ceph_osd_up{ceph_daemon="osd.0"}', values: 1x4 0x86}
      - {series: 'ceph_osd_metadata{ceph_daemon="osd.0",hostname="h0"}', values: 1x90}
      - {series: 'ceph_pool_metadata{pool_id="1",name="rbd"}', values: 1x90}
      - {series: 'ceph_pg_total{pool_id="1"}', values: 32x90}
      - {series: 'ceph_pg_active{pool_id="1"}', values: 32x90}
      - {series: 'ceph_pg_clean{pool_id="1"}', values: 32x4 12x86}
    alert_rule_test:
      - {eval_time: 6m, alertname: KermesOsdDown}
      - eval_time: 12m
        alertname: KermesOsdDown
        exp_alerts:
          - exp_labels: {severity: warning, ceph_daemon: osd.0, hostname: h0}
            exp_annotations:
              summary: osd.0 on h0 is down
              description: Its data is served from other replicas. Check its log and its disk, and start it again.
      - {eval_time: 80m, alertname: KermesPgsInactive}
      - eval_time: 70m
        alertname: KermesPgsNotClean
        exp_alerts:
          - exp_labels: {severity: warning, pool_id: "1", name: rbd}
            exp_annotations:
              summary: 20 placement groups of pool rbd have been degraded for an hour
              description: Recovery is automatic if enough OSDs are up and in, and have free space.

  - name: nothing answers
    interval: 1m
    input_series: []
    alert_rule_test:
      - eval_time: 5m
        alertname: KermesSilent
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: No monitor reports the cluster's state
              description: Either there is no quorum, or Prometheus cannot reach the leading monitor. `ceph -s` shows which.

  - name: what is wrong inside
    interval: 1m
    input_series:
      - {series: ceph_health_status, values: 2x10}
      - {series: 'ceph_daemon_health_metrics{type="SLOW_OPS",ceph_daemon="osd.3"}', values: 7x10}
      - {series: 'ceph_osd_stat_bytes{ceph_daemon="osd.3"}', values: 1000x10}
      - {series: 'ceph_osd_stat_bytes_used{ceph_daemon="osd.3"}', values: 900x10}
      - {series: 'ceph_mon_quorum_status{ceph_daemon="mon.b"}', values: 0x10}
      - {series: 'ceph_health_detail{name="MON_CLOCK_SKEW",severity="HEALTH_WARN"}', values: 1x10}
      - {series: 'ceph_health_detail{name="PG_DAMAGED",severity="HEALTH_ERR"}', values: 1x10}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 9m
        exp_samples:
          - {labels: '{alertname="KermesHealthError"}', value: 1}
          - {labels: '{alertname="KermesSlowOperations"}', value: 1}
          - {labels: '{alertname="KermesOsdNearFull"}', value: 1}
          - {labels: '{alertname="KermesMonitorOut"}', value: 1}
          - {labels: '{alertname="KermesClockSkew"}', value: 1}
          - {labels: '{alertname="KermesDataDamaged"}', value: 1}
