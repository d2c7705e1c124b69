# For promtool test rules: each alert is raised by its fault, and by nothing else here.
rule_files: [../../dist/monitoring/alerts.yaml]
evaluation_interval: 1m
tests:
  - name: a healthy node, with one slow write long ago
    interval: 1m
    input_series:
      - {series: 'up{job="redoubt", instance="a"}', values: 1x120}
      - {series: 'redoubt_ready{job="redoubt", instance="a"}', values: 1x120}
      - {series: 'redoubt_batches_given_up_total{job="redoubt", instance="a"}', values: 3x120}
      - {series: 'redoubt_backup_gaps_total{job="redoubt", instance="a"}', values: 0x10 1x110}
      - {series: 'redoubt_commit_seconds{job="redoubt", instance="a"}', values: 2x120}
      - {series: 'redoubt_disk_free_bytes{job="redoubt", instance="a"}', values: 1000000000-1000x120}
      - {series: 'redoubt_fsync_seconds_bucket{job="redoubt", instance="a", le="0.001"}', values: 0+60x120}
      - {series: 'redoubt_fsync_seconds_bucket{job="redoubt", instance="a", le="+Inf"}', values: 0+60x120}
      - {series: 'process_start_time_seconds{job="redoubt", instance="a"}', values: 5x60 6x60}
      - {series: 'redoubt_database_refused_writes_total{job="redoubt", instance="a", db="2"}', values: 0x10 7x110}
    alert_rule_test:
      - {eval_time: 110m, alertname: RedoubtDatabaseRefusesWrites}
      - {eval_time: 110m, alertname: RedoubtNotReady}
      - {eval_time: 110m, alertname: RedoubtWritesFoundNoQuorum}
      - {eval_time: 110m, alertname: RedoubtMemberLost}
      - {eval_time: 110m, alertname: RedoubtAlarm}
      - {eval_time: 110m, alertname: RedoubtCriticalAlarm}
      - {eval_time: 110m, alertname: RedoubtBackupGap}
      - {eval_time: 110m, alertname: RedoubtDiskFillsUp}
      - {eval_time: 110m, alertname: RedoubtSlowDisk}
      - {eval_time: 110m, alertname: RedoubtSlowWrites}
      - {eval_time: 62m, alertname: RedoubtRestarts}

  - name: a node that is down, one that waits for others, one without a leader, and another program
    interval: 1m
    input_series:
      - {series: 'up{job="redoubt", instance="down"}', values: 0x10}
      - {series: 'up{job="redoubt", instance="starting"}', values: 1x10}
      - {series: 'up{job="redoubt", instance="leaderless"}', values: 1x10}
      - {series: 'redoubt_ready{job="redoubt", instance="leaderless"}', values: 0x10}
      - {series: 'up{job="web", instance="other"}', values: 0x10}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="RedoubtNotReady", alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - {labels: '{instance="down"}', value: 1}
          - {labels: '{instance="starting"}', value: 1}
          - {labels: '{instance="leaderless"}', value: 1}

  - name: every other fault
    interval: 1m
    input_series:
      - {series: 'redoubt_batches_given_up_total{job="redoubt", instance="a"}', values: 0+1x120}
      - {series: 'redoubt_backup_gaps_total{job="redoubt", instance="a"}', values: 0x100 1x20}
      - {series: 'redoubt_commit_seconds{job="redoubt", instance="a"}', values: 1+0.01x120}
      - {series: 'redoubt_disk_free_bytes{job="redoubt", instance="a"}', values: 1000000000-1000000x120}
      - {series: 'redoubt_fsync_seconds_bucket{job="redoubt", instance="a", le="0.1"}', values: 0+50x120}
      - {series: 'redoubt_fsync_seconds_bucket{job="redoubt", instance="a", le="1"}', values: 0+60x120}
      - {series: 'redoubt_fsync_seconds_bucket{job="redoubt", instance="a", le="+Inf"}', values: 0+60x120}
      - {series: 'process_start_time_seconds{job="redoubt", instance="a"}', values: 0+60x120}
      - {series: 'redoubt_alarm_raised{job="redoubt", instance="a", alarm="LOST", member="c:6379"}', values: 1x120}
      - {series: 'redoubt_alarm_raised{job="redoubt", instance="b", alarm="LOST", member="c:6379"}', values: 1x120}
      - {series: 'redoubt_alarm_raised{job="redoubt", instance="a", alarm="LOWDISK", member="b:6379"}', values: 1x120}
      - {series: 'redoubt_alarm_raised{job="redoubt", instance="a", alarm="REPLICALINK", member="a:6379"}', values: 1x120}
      - {series: 'redoubt_database_refused_writes_total{job="redoubt", instance="a", db="2"}', values: 0+3x120}
    promql_expr_test:
      - expr: count by (alertname, member) (ALERTS{alertstate="firing"})
        eval_time: 110m
        exp_samples:
          - {labels: '{alertname="RedoubtWritesFoundNoQuorum"}', value: 1}
          - {labels: '{alertname="RedoubtMemberLost", member="c:6379"}', value: 1}
          - {labels: '{alertname="RedoubtAlarm", member="b:6379"}', value: 1}
          - {labels: '{alertname="RedoubtCriticalAlarm", member="a:6379"}', value: 1}
          - {labels: '{alertname="RedoubtBackupGap"}', value: 1}
          - {labels: '{alertname="RedoubtDatabaseRefusesWrites"}', value: 1}
          - {labels: '{alertname="RedoubtDiskFillsUp"}', value: 1}
          - {labels: '{alertname="RedoubtSlowDisk"}', value: 1}
          - {labels: '{alertname="RedoubtSlowWrites"}', value: 1}
          - {labels: '{alertname="RedoubtRestarts"}', value: 1}
