# promtool test rules clients-failing.tests.yml
# These tests need the real evaluation interval, which would slow down the day-long tests in sentineld.tests.yml.
rule_files: [sentineld.rules.yml]
evaluation_interval: 15s

tests:
  - name: failing clients page after 30 s, and a gap in the findings does not page again
    interval: 15s
    input_series:
      - {series: 'sentineld_node_info{job="s", instance="a"}', values: '1x240'}
      - {series: 'sentineld_finding_clients_failing{job="s", instance="a", severity="problem", settling="false", code="master_full", master="m"}', values: '_x4 1x15 stale _x3 1x15 stale'}
      - {series: 'sentineld_finding_clients_failing{job="s", instance="b", severity="problem", settling="false", code="master_full", master="m"}', values: '_x4 1x15 stale'}
      - {series: 'sentineld_finding_clients_failing{job="t", instance="a", severity="problem", settling="false", code="max_clients", master="elsewhere"}', values: '1 stale'}
    alert_rule_test:
      - {alertname: RedisClientsFailing, eval_time: 1m15s}
      - alertname: RedisClientsFailing
        eval_time: 1m30s
        exp_alerts:
          - exp_labels: {severity: page, job: s}
            exp_annotations:
              summary: 's: clients of 1 Redis master are failing: m'
              description: 'Clients get errors or no replies. To see the cause and the fix, run: sentinelctl status'
              runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#redisclientsfailing-alert
      - alertname: RedisClientsFailing
        eval_time: 5m45s
        exp_alerts:
          - exp_labels: {severity: page, job: s}
            exp_annotations:
              summary: 's: clients of 1 Redis master are failing: m'
              description: 'Clients get errors or no replies. To see the cause and the fix, run: sentinelctl status'
              runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#redisclientsfailing-alert
      - alertname: RedisClientsFailing
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: page, job: s}
            exp_annotations:
              summary: 's: clients of 1 Redis master are failing: m'
              description: 'Clients get errors or no replies. To see the cause and the fix, run: sentinelctl status'
              runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#redisclientsfailing-alert
      - {alertname: RedisClientsFailing, eval_time: 12m15s}

  - name: an outage of 40 masters sends one page
    interval: 15s
    input_series:
      - {series: 'sentineld_node_info{job="s", instance="a"}', values: '1x240'}
      - {series: 'sentineld_master_odown{job="s", instance="a", master="m01"}', values: '0x3 1x80'}
      - {series: 'sentineld_master_odown{job="s", instance="a", master="m02"}', values: '0x3 1x80'}
      - {series: 'sentineld_master_odown{job="s", instance="a", master="m03"}', values: '0x3 1x80'}
      - {series: 'sentineld_master_odown{job="s", instance="a", master="m04"}', values: '0x3 1x80'}
      - {series: 'sentineld_master_odown{job="s", instance="a", master="m05"}', values: '0x3 1x80'}
      - {series: 'sentineld_master_odown{job="s", instance="a", master="m06"}', values: '0x3 1x80'}
      - {series: 'sentineld_master_odown{job="s", instance="a", master="m07"}', values: '0x3 1x80'}
      - {series: 'sentineld_master_odown{job="s", instance="a", master="m08"}', values: '0x3 1x80'}
      - {series: 'sentineld_master_odown{job="s", instance="a", master="m09"}', values: '0x3 1x80'}
      - {series: 'sentineld_master_odown{job="s", instance="a", master="m10"}', values: '0x3 1x80'}
      - {series: 'sentineld_master_odown{job="s", instance="a", master="m11"}', values: '0x3 1x80'}
      - {series: 'sentineld_master_odown{job="s", instance="a", master="m12"}', values: '0x3 1x80'}
      - {series: 'sentineld_master_odown{job="s", instance="a", master="m13"}', values: '0x3 1x80'}
      - {series: 'sentineld_master_odown{job="s", instance="a", master="m14"}', values: '0x3 1x80'}
      - {series: 'sentineld_master_odown{job="s", instance="a", master="m15"}', values: '0x3 1x80'}
      - {series: 'sentineld_master_odown{job="s", instance="a", master="m16"}', values: '0x3 1x80'}
      - {series: 'sentineld_master_odown{job="s", instance="a", master="m17"}', values: '0x3 1x80'}
      - {series: 'sentineld_master_odown{job="s", instance="a", master="m18"}', values: '0x3 1x80'}
      - {series: 'sentineld_master_odown{job="s", instance="a", master="m19"}', values: '0x3 1x80'}
      - {series: 'sentineld_master_odown{job="s", instance="a", master="m20"}', values: '0x3 1x80'}
      - {series: 'sentineld_master_odown{job="s", instance="a", master="m21"}', values: '0x3 1x80'}
      - {series: 'sentineld_master_odown{job="s", instance="a", master="m22"}', values: '0x3 1x80'}
      - {series: 'sentineld_master_odown{job="s", instance="a", master="m23"}', values: '0x3 1x80'}
      - {series: 'sentineld_master_odown{job="s", instance="a", master="m24"}', values: '0x3 1x80'}
      - {series: 'sentineld_master_odown{job="s", instance="a", master="m25"}', values: '0x3 1x80'}
      - {series: 'sentineld_master_odown{job="s", instance="a", master="m26"}', values: '0x3 1x80'}
      - {series: 'sentineld_master_odown{job="s", instance="a", master="m27"}', values: '0x3 1x80'}
      - {series: 'sentineld_master_odown{job="s", instance="a", master="m28"}', values: '0x3 1x80'}
      - {series: 'sentineld_master_odown{job="s", instance="a", master="m29"}', values: '0x3 1x80'}
      - {series: 'sentineld_master_odown{job="s", instance="a", master="m30"}', values: '0x3 1x80'}
      - {series: 'sentineld_finding_clients_failing{job="s", instance="a", severity="problem", settling="false", code="sync_proxy_blocked", master="m31", node="n1"}', values: '_x8 1x80'}
      - {series: 'sentineld_finding_clients_failing{job="s", instance="a", severity="problem", settling="false", code="sync_proxy_blocked", master="m32", node="n1"}', values: '_x8 1x80'}
      - {series: 'sentineld_finding_clients_failing{job="s", instance="a", severity="problem", settling="false", code="sync_proxy_blocked", master="m33", node="n1"}', values: '_x8 1x80'}
      - {series: 'sentineld_finding_clients_failing{job="s", instance="a", severity="problem", settling="false", code="sync_proxy_blocked", master="m34", node="n1"}', values: '_x8 1x80'}
      - {series: 'sentineld_finding_clients_failing{job="s", instance="a", severity="problem", settling="false", code="sync_proxy_blocked", master="m35", node="n1"}', values: '_x8 1x80'}
      - {series: 'sentineld_finding_clients_failing{job="s", instance="a", severity="problem", settling="false", code="sync_proxy_blocked", master="m36", node="n1"}', values: '_x8 1x80'}
      - {series: 'sentineld_finding_clients_failing{job="s", instance="a", severity="problem", settling="false", code="sync_proxy_blocked", master="m37", node="n1"}', values: '_x8 1x80'}
      - {series: 'sentineld_finding_clients_failing{job="s", instance="a", severity="problem", settling="false", code="sync_proxy_blocked", master="m38", node="n1"}', values: '_x8 1x80'}
      - {series: 'sentineld_finding_clients_failing{job="s", instance="a", severity="problem", settling="false", code="sync_proxy_blocked", master="m39", node="n1"}', values: '_x8 1x80'}
      - {series: 'sentineld_finding_clients_failing{job="s", instance="a", severity="problem", settling="false", code="sync_proxy_blocked", master="m40", node="n1"}', values: '_x8 1x80'}
      - {series: 'sentineld_finding{job="s", instance="a", severity="problem", settling="false", code="sync_proxy_blocked", node="n1"}', values: '_x8 1x80'}
      - {series: 'sentineld_finding{job="s", instance="a", severity="problem", settling="false", code="master_down", master="m01"}', values: '_x4 1x80'}
      - {series: 'sentineld_finding{job="s", instance="a", severity="problem", settling="false", code="node_not_probing", node="n2"}', values: '_x4 1x80'}
    alert_rule_test:
      - alertname: RedisClientsFailing
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: page, job: s}
            exp_annotations:
              summary: 's: clients of 40 Redis masters are failing: m01, m02, m03, ...'
              description: 'Clients get errors or no replies. To see the cause and the fix, run: sentinelctl status'
              runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#redisclientsfailing-alert
    promql_expr_test:
      - expr: count by (alertname) (count_over_time(ALERTS{alertstate="firing", severity="page"}[1h]))
        eval_time: 20m
        exp_samples: [{labels: '{alertname="RedisClientsFailing"}', value: 1}]
      - expr: count(ALERTS{alertname="RedisMasterDown", alertstate="firing", severity="warning"})
        eval_time: 20m
        exp_samples: [{labels: '{}', value: 30}]

  - name: consecutive failovers, a brief error, a warning and a node without a leader page no one
    interval: 15s
    input_series:
      - {series: 'sentineld_node_info{job="s", instance="a"}', values: '1x240'}
      - {series: 'sentineld_master_odown{job="s", instance="a", master="m"}', values: '0x3 1 1 0x40'}
      - {series: 'sentineld_finding{job="s", instance="a", severity="problem", settling="true", code="master_down", master="m"}', values: '_x4 1 1 stale'}
      - {series: 'sentineld_finding_clients_failing{job="s", instance="a", severity="problem", settling="true", code="master_down", master="m"}', values: '_x4 1 1 stale'}
      - {series: 'sentineld_master_odown{job="s", instance="a", master="n"}', values: '0x5 1 1 0x40'}
      - {series: 'sentineld_finding{job="s", instance="a", severity="problem", settling="true", code="master_down", master="n"}', values: '_x6 1 1 stale'}
      - {series: 'sentineld_finding_clients_failing{job="s", instance="a", severity="problem", settling="true", code="master_down", master="n"}', values: '_x6 1 1 stale'}
      - {series: 'sentineld_master_odown{job="s", instance="a", master="o"}', values: '0x7 1 1 0x40'}
      - {series: 'sentineld_finding{job="s", instance="a", severity="problem", settling="true", code="master_down", master="o"}', values: '_x8 1 1 stale'}
      - {series: 'sentineld_finding_clients_failing{job="s", instance="a", severity="problem", settling="true", code="master_down", master="o"}', values: '_x8 1 1 stale'}
      - {series: 'sentineld_finding_clients_failing{job="s", instance="a", severity="problem", settling="true", code="master_silent", master="slow"}', values: '1x40'}
      - {series: 'sentineld_finding_clients_failing{job="s", instance="a", severity="problem", settling="false", code="writes_blocked", master="m"}', values: '_x20 1 1 stale'}
      - {series: 'sentineld_finding_clients_failing{job="s", instance="a", severity="warning", settling="false", code="readonly_errors", master="m"}', values: '1x40'}
      - {series: 'sentineld_raft_has_leader{job="s", instance="a"}', values: '1x40'}
      - {series: 'sentineld_raft_has_leader{job="s", instance="c"}', values: '0x40'}
      - {series: 'sentineld_finding_clients_failing{job="s", instance="c", severity="problem", settling="false", code="master_down", master="m"}', values: '1x40'}
    promql_expr_test:
      - {expr: 'count by (alertname) (count_over_time(ALERTS{alertstate="firing", severity="page"}[1h]))', eval_time: 10m, exp_samples: []}

  - name: without any leader, failing clients page unless a node finds them served, and an unknown verdict never pages
    interval: 15s
    input_series:
      - {series: 'sentineld_raft_has_leader{job="failing", instance="a"}', values: '0x40'}
      - {series: 'sentineld_master_served{job="failing", instance="a", master="m"}', values: '0x40'}
      - {series: 'sentineld_finding_clients_failing{job="failing", instance="a", severity="problem", settling="false", code="master_awaits_leader", master="m"}', values: '1x40'}
      - {series: 'sentineld_raft_has_leader{job="isolated", instance="a"}', values: '0x40'}
      - {series: 'sentineld_raft_has_leader{job="isolated", instance="b"}', values: '0x40'}
      - {series: 'sentineld_master_served{job="isolated", instance="b", master="m"}', values: '1x40'}
      - {series: 'sentineld_finding_clients_failing{job="isolated", instance="a", severity="problem", settling="false", code="master_down", master="m"}', values: '1x40'}
      - {series: 'sentineld_raft_has_leader{job="unknown", instance="a"}', values: '0x40'}
      - {series: 'sentineld_master_served{job="unknown", instance="a", master="m"}', values: '0x40'}
    promql_expr_test:
      - expr: count by (job) (ALERTS{alertname="RedisClientsFailing", alertstate="firing"})
        eval_time: 1m
        exp_samples: [{labels: '{job="failing"}', value: 1}]

  - name: an outage does not interrupt a problem that has paged, and delays a new one
    interval: 15s
    input_series:
      - {series: 'sentineld_node_info{job="s", instance="a"}', values: '1x240'}
      - {series: 'sentineld_finding{job="s", instance="a", severity="problem", settling="false", code="disk_full", node="n1"}', values: '1x200'}
      - {series: 'sentineld_finding_clients_failing{job="s", instance="a", severity="problem", settling="false", code="max_clients", master="m"}', values: '_x60 1x60 stale'}
      - {series: 'sentineld_finding{job="s", instance="a", severity="problem", settling="false", code="replica_written", master="n"}', values: '_x60 1x140'}
    promql_expr_test:
      - expr: count by (code) (ALERTS{alertname="SentineldProblem", alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{code="disk_full"}', value: 1}]
      - expr: count by (code) (ALERTS{alertname="SentineldProblem", alertstate="firing"})
        eval_time: 45m
        exp_samples: [{labels: '{code="disk_full"}', value: 1}, {labels: '{code="replica_written"}', value: 1}]
