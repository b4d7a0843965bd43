# promtool test rules sentineld.tests.yml
rule_files: [sentineld.rules.yml]
evaluation_interval: 1m

tests:
  - name: a master dies and is replaced, which only warns
    interval: 15s
    input_series:
      - {series: 'sentineld_master_odown{job="s", instance="a", master="m"}', values: '0x10 1 0x200'}
      - {series: 'sentineld_master_failovers_total{job="s", instance="a", master="m", kind="automatic", outcome="completed"}', values: '0x10 1x200'}
      - {series: 'sentineld_master_last_failover_loss_bytes{job="s", instance="a", master="m"}', values: '_x10 2048x200'}
      - {series: 'sentineld_master_last_failover_timestamp_seconds{job="s", instance="a", master="m"}', values: '_x10 150x200'}
    alert_rule_test:
      - {alertname: RedisMasterDown, eval_time: 4m}
      - {alertname: RedisFailoversAgainAndAgain, eval_time: 10m}
      - alertname: RedisFailedOver
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, job: s, master: m}
            exp_annotations:
              summary: 's: Redis master m was down, and a replica has taken its place'
              description: "Ask for the cause and the loss: sentinelctl history 'm'"
              runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#failovers-without-a-crash
      - alertname: RedisWritesLost
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, job: s, master: m}
            exp_annotations:
              summary: 's: the last failover of Redis master m has lost 2kiB of writes or more'
              description: "Ask which instance had them, and whether they were kept: sentinelctl history --steps 'm'"
              runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#writes-are-missing

  - name: a master dies, and nobody takes over
    interval: 15s
    input_series:
      - {series: 'sentineld_master_odown{job="s", instance="a", master="m"}', values: '0x10 1x100'}
      - {series: 'sentineld_master_odown{job="s", instance="b", master="m"}', values: '0x10 1x100'}
      - {series: 'sentineld_master_odown{job="s", instance="a", master="other"}', values: '0x110'}
    alert_rule_test:
      - alertname: RedisMasterDown
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: page, job: s, master: m}
            exp_annotations:
              summary: 's: Redis master m is down, and no replica has taken its place'
              description: "Ask why: sentinelctl explain 'm'"
              runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#a-master-is-down-and-nobody-takes-over

  # Of three nodes one is gone, and the master's quorum is three. Node c of another cluster is cut off, and does not know that its master was replaced.
  - name: a master dies and its quorum is not reached, a replica is down, and a node is cut off
    interval: 15s
    input_series:
      - {series: 'sentineld_raft_voters{job="s", instance="a"}', values: '3x400'}
      - {series: 'sentineld_raft_role{job="s", instance="a", role="leader"}', values: '1x400'}
      - {series: 'sentineld_master_odown{job="s", instance="a", master="m"}', values: '0x400'}
      - {series: 'sentineld_master_down_votes{job="s", instance="a", master="m"}', values: '0x10 2x400'}
      - {series: 'sentineld_master_odown{job="s", instance="a", master="one"}', values: '0x400'}
      - {series: 'sentineld_master_down_votes{job="s", instance="a", master="one"}', values: '1x400'}
      - {series: 'sentineld_finding{job="s", instance="a", severity="problem", settling="false", code="instance_silent", master="one"}', values: '1x400'}
      - {series: 'sentineld_finding{job="s", instance="a", severity="warning", settling="false", code="instance_silent_maintained", master="tended"}', values: '1x400'}
      - {series: 'sentineld_raft_has_leader{job="t", instance="b"}', values: '1x400'}
      - {series: 'sentineld_raft_has_leader{job="t", instance="c"}', values: '0x400'}
      - {series: 'sentineld_master_odown{job="t", instance="b", master="m"}', values: '0x400'}
      - {series: 'sentineld_master_odown{job="t", instance="c", master="m"}', values: '1x400'}
    alert_rule_test:
      - {alertname: RedisMasterDown, eval_time: 1h}
      - alertname: RedisMasterDownWithoutQuorum
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: page, job: s, master: m}
            exp_annotations:
              summary: 's: most sentineld nodes see Redis master m as down, and its quorum is not reached'
              description: "Start the nodes that are down, or lower the quorum. Ask for the command: sentinelctl explain 'm'"
              runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#a-master-is-down-and-nobody-takes-over
      - alertname: RedisReplicaDown
        eval_time: 65m
        exp_alerts:
          - exp_labels: {severity: warning, job: s, master: one}
            exp_annotations:
              summary: 's: replicas of Redis master one have been down for an hour: 1'
              description: "Start them, or drop one that is gone for good by sentinelctl forget. Ask which: sentinelctl replicas 'one'"
              runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#a-former-master-does-not-come-back-as-a-replica

  - name: a master is held, and another fails over again and again
    interval: 15s
    input_series:
      - {series: 'sentineld_finding{job="s", instance="a", severity="problem", settling="false", code="held", master="m"}', values: '_x10 1x300'}
      - {series: 'sentineld_finding{job="s", instance="a", severity="problem", settling="false", code="failovers_repeat", master="n"}', values: '_x123 1x100'}
    alert_rule_test:
      - alertname: RedisMasterHeld
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: page, job: s, master: m}
            exp_annotations:
              summary: 's: Redis master m is held: its instances contradict what the cluster knows, and somebody must decide'
              description: "Two may be taking writes, and one of them will lose its own. See why, and what each instance has: sentinelctl explain 'm'"
              runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#a-master-is-held
      - {alertname: RedisFailoversAgainAndAgain, eval_time: 25m}
      - alertname: RedisFailoversAgainAndAgain
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: page, job: s, master: n}
            exp_annotations:
              summary: 's: Redis master n was failed over three times or more within an hour'
              description: "Each one may cost writes. Ask which nodes saw the master as down, and why: sentinelctl history 'n'"
              runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#failovers-without-a-crash

  - name: the nodes lose each other, and then all of them are gone
    interval: 15s
    input_series:
      - {series: 'sentineld_node_info{job="s", instance="a"}', values: '1x40'}
      - {series: 'sentineld_raft_has_leader{job="s", instance="a"}', values: '1x10 0x30'}
      - {series: 'sentineld_raft_has_leader{job="s", instance="b"}', values: '1x10 0x30'}
    alert_rule_test:
      - alertname: SentineldNoLeader
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: page, job: s}
            exp_annotations:
              summary: 's: no sentineld node leads, and a Redis master that dies is not replaced'
              description: 'Start the nodes that are down: more than half must run and reach each other. What a node knows: sentinelctl --endpoints HOST --local status'
              runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#no-cluster-or-no-leader
      - {alertname: SentineldUnseen, eval_time: 10m}
      - alertname: SentineldUnseen
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: page, job: s}
            exp_annotations:
              summary: 's: Prometheus gets no metrics of any node'
              description: 'Look whether sentineld runs on the nodes (systemctl status sentineld), and whether Prometheus reaches their http-port.'
              runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#prometheus-gets-no-metrics

  # Node b follows: it does not know of rights, and has a reason of its own for n.
  - name: no replica could take over, by the leader's word, unless that is meant so
    interval: 1m
    input_series:
      - {series: 'sentineld_raft_role{job="s", instance="a", role="leader"}', values: '1x400'}
      - {series: 'sentineld_raft_role{job="s", instance="b", role="leader"}', values: '0x400'}
      - {series: 'sentineld_master_odown{job="s", instance="a", master="m"}', values: '0x400'}
      - {series: 'sentineld_master_odown{job="s", instance="b", master="m"}', values: '0x400'}
      - {series: 'sentineld_master_failover_ready{job="s", instance="a", master="m"}', values: '0x400'}
      - {series: 'sentineld_master_failover_ready{job="s", instance="b", master="m"}', values: '1x400'}
      - {series: 'sentineld_master_failover_blocked{job="s", instance="a", master="m", reason="rights"}', values: '1x400'}
      - {series: 'sentineld_master_odown{job="s", instance="a", master="n"}', values: '0x400'}
      - {series: 'sentineld_master_odown{job="s", instance="b", master="n"}', values: '0x400'}
      - {series: 'sentineld_master_failover_ready{job="s", instance="a", master="n"}', values: '1x400'}
      - {series: 'sentineld_master_failover_ready{job="s", instance="b", master="n"}', values: '0x400'}
      - {series: 'sentineld_master_failover_blocked{job="s", instance="b", master="n", reason="voters_unheard"}', values: '1x400'}
      - {series: 'sentineld_master_odown{job="s", instance="a", master="alone"}', values: '0x400'}
      - {series: 'sentineld_master_failover_ready{job="s", instance="a", master="alone"}', values: '0x400'}
      - {series: 'sentineld_master_failover_blocked{job="s", instance="a", master="alone", reason="no_replica"}', values: '1x400'}
      - {series: 'sentineld_master_odown{job="s", instance="a", master="paused"}', values: '0x400'}
      - {series: 'sentineld_master_failover_ready{job="s", instance="a", master="paused"}', values: '0x400'}
      - {series: 'sentineld_master_failover_blocked{job="s", instance="a", master="paused", reason="paused"}', values: '1x400'}
      - {series: 'sentineld_finding{job="s", instance="a", severity="problem", settling="false", code="paused", master="paused"}', values: '1x400'}
    alert_rule_test:
      - {alertname: RedisMasterPaused, eval_time: 3h}
      - alertname: RedisFailoverImpossible
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, job: s, master: m}
            exp_annotations:
              summary: 's: if Redis master m died now, no replica would take its place'
              description: "Ask what stands in the way: sentinelctl explain 'm'"
              runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#a-master-is-down-and-nobody-takes-over
      - alertname: RedisMasterPaused
        eval_time: 5h
        exp_alerts:
          - exp_labels: {severity: warning, job: s, master: paused}
            exp_annotations:
              summary: 's: failovers of Redis master paused have been paused for more than four hours'
              description: "Resume it, if nobody works on it any more: sentinelctl resume 'paused'"
              runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#a-master-is-down-and-nobody-takes-over

  - name: a node is missing, an upgrade was not finished, a certificate ends, a disk is slow
    interval: 5m
    input_series:
      - {series: 'sentineld_finding{job="s", instance="a", severity="problem", settling="false", code="node_silent", node="c"}', values: '1x400'}
      - {series: 'sentineld_finding{job="s", instance="b", severity="problem", settling="false", code="node_unheard", node="c"}', values: '1x400'}
      - {series: 'sentineld_build_info{job="s", instance="a", version="1"}', values: '1x400'}
      - {series: 'sentineld_build_info{job="s", instance="b", version="2"}', values: '1x400'}
      - {series: 'sentineld_node_info{job="s", instance="a"}', values: '1x400'}
      - {series: 'sentineld_node_info{job="s", instance="b"}', values: '1x400'}
      - {series: 'sentineld_certificate_end_timestamp_seconds{job="s", instance="a"}', values: '900000x400'}
      - {series: 'sentineld_raft_log_write_p50_seconds{job="s", instance="a"}', values: '0.5x400'}
    alert_rule_test:
      - alertname: SentineldNodeMissing
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, job: s}
            exp_annotations:
              summary: 's: sentineld nodes that are not heard or do not answer: 1'
              description: 'Ask which, and start them or mend their network: sentinelctl nodes. The cluster works while more than half are heard.'
              runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#a-warning-about-the-nodes
      - {alertname: SentineldVersionsDiffer, eval_time: 12h}
      - alertname: SentineldVersionsDiffer
        eval_time: 25h
        exp_alerts:
          - exp_labels: {severity: warning, job: s}
            exp_annotations:
              summary: 's: the sentineld nodes have run different versions for a day'
              description: 'Finish the upgrade: new features are off until every node has them. Who runs what: sentinelctl nodes'
              runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#a-warning-about-the-nodes
      - alertname: SentineldCertificateEnds
        eval_time: 5h
        exp_alerts:
          - exp_labels: {severity: warning, job: s, instance: a}
            exp_annotations:
              summary: 's: a certificate of a ends in 10d 5h 0m 0s'
              description: 'Put a new one in its place, which is read without a restart. Once it has ended, nodes and clients are turned away.'
              runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#a-warning-about-the-nodes
      - alertname: SentineldDiskSlow
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, job: s, instance: a}
            exp_annotations:
              summary: 's: the disk of a takes 500ms to write an entry of the log'
              description: 'Give the node''s dir a disk that nobody else keeps busy. A failover waits for the disks of more than half of the nodes.'
              runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#a-warning-about-the-nodes

  - name: what ails one cluster shows beside a healthy one, which has a master of the same name
    interval: 15s
    input_series:
      - {series: 'sentineld_node_info{job="s", instance="a"}', values: '1x200'}
      - {series: 'sentineld_node_info{job="t", instance="b"}', values: '1x200'}
      - {series: 'sentineld_node_info{job="gone", instance="c"}', values: '1x10'}
      - {series: 'sentineld_raft_has_leader{job="s", instance="a"}', values: '1x200'}
      - {series: 'sentineld_raft_has_leader{job="t", instance="b"}', values: '0x200'}
      - {series: 'sentineld_finding{job="s", instance="a", severity="problem", settling="false", code="node_silent", node="c"}', values: '1x200'}
      - {series: 'sentineld_finding{job="t", instance="b", severity="problem", settling="false", code="node_silent", node="c"}', values: '1x200'}
      - {series: 'sentineld_build_info{job="s", instance="a", version="1"}', values: '1x200'}
      - {series: 'sentineld_build_info{job="t", instance="b", version="2"}', values: '1x200'}
      - {series: 'sentineld_finding{job="s", instance="a", severity="problem", settling="false", code="login_rejected", master="m"}', values: '1x200'}
    alert_rule_test:
      - alertname: SentineldNoLeader
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: page, job: t}
            exp_annotations:
              summary: 't: no sentineld node leads, and a Redis master that dies is not replaced'
              description: 'Start the nodes that are down: more than half must run and reach each other. What a node knows: sentinelctl --endpoints HOST --local status'
              runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#no-cluster-or-no-leader
      - alertname: SentineldUnseen
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: page, job: gone}
            exp_annotations:
              summary: 'gone: Prometheus gets no metrics of any node'
              description: 'Look whether sentineld runs on the nodes (systemctl status sentineld), and whether Prometheus reaches their http-port.'
              runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#prometheus-gets-no-metrics
      - alertname: SentineldNodeMissing
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, job: s}
            exp_annotations:
              summary: 's: sentineld nodes that are not heard or do not answer: 1'
              description: 'Ask which, and start them or mend their network: sentinelctl nodes. The cluster works while more than half are heard.'
              runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#a-warning-about-the-nodes
      - alertname: RedisPasswordRejected
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, job: s, master: m}
            exp_annotations:
              summary: 's: Redis master m, or a replica of it, rejects the login of a sentineld node'
              description: "Give the cluster the right password on standard input: sentinelctl set 'm' auth-pass=-"
              runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#a-master-rejects-the-password
    promql_expr_test:
      - {expr: 'ALERTS{alertname="SentineldVersionsDiffer"}', eval_time: 20m, exp_samples: []}

  # Three nodes are upgraded one after the other, each away for a minute and loading for another; before that the master is switched over by an order.
  - name: silence in a pause, a planned switchover, an upgrade and the restart of a node
    interval: 15s
    input_series:
      - {series: 'sentineld_build_info{job="s", instance="a", version="1"}', values: '1x40 _x200'}
      - {series: 'sentineld_build_info{job="s", instance="a", version="2"}', values: '_x44 1x200'}
      - {series: 'sentineld_build_info{job="s", instance="b", version="1"}', values: '1x60 _x200'}
      - {series: 'sentineld_build_info{job="s", instance="b", version="2"}', values: '_x64 1x200'}
      - {series: 'sentineld_node_info{job="s", instance="a"}', values: '1x40 _x4 1x200'}
      - {series: 'sentineld_node_info{job="s", instance="b"}', values: '1x60 _x4 1x200'}
      - {series: 'sentineld_raft_role{job="s", instance="a", role="leader"}', values: '1x40 _x4 0x16 1x200'}
      - {series: 'sentineld_raft_role{job="s", instance="b", role="leader"}', values: '0x41 1x18 _x4 0x200'}
      - {series: 'sentineld_raft_has_leader{job="s", instance="a"}', values: '1x40 _x4 0x4 1x200'}
      - {series: 'sentineld_raft_has_leader{job="s", instance="b"}', values: '1x40 0x1 1x20 _x4 0x4 1x200'}
      - {series: 'sentineld_finding{job="s", instance="b", severity="problem", settling="false", code="node_silent", node="a"}', values: '_x40 1x8 stale'}
      - {series: 'sentineld_finding{job="s", instance="b", severity="problem", settling="false", code="node_not_probing", node="a"}', values: '_x48 1x4 stale'}
      - {series: 'sentineld_finding{job="s", instance="a", severity="problem", settling="false", code="leader_unanswered", node="b"}', values: '_x60 1 stale'}
      - {series: 'sentineld_finding{job="s", instance="a", severity="warning", settling="false", code="versions_differ"}', values: '_x44 1x20 stale'}
      - {series: 'sentineld_finding{job="s", instance="a", severity="warning", settling="true", code="failover_open", master="m"}', values: '_x20 1 stale'}
      - {series: 'sentineld_master_odown{job="s", instance="a", master="m"}', values: '0x40 _x8 0x200'}
      - {series: 'sentineld_master_odown{job="s", instance="b", master="m"}', values: '0x60 _x8 0x200'}
      - {series: 'sentineld_master_failover_ready{job="s", instance="a", master="m"}', values: '1x20 0x2 1x18 _x8 0x2 1x200'}
      - {series: 'sentineld_finding{job="s", instance="a", severity="problem", settling="false", code="paused", master="m"}', values: '1x240'}
      - {series: 'sentineld_master_failovers_total{job="s", instance="a", master="m", kind="planned", outcome="completed"}', values: '0x20 1x20 _x8 0x200'}
      - {series: 'sentineld_master_failovers_total{job="s", instance="a", master="m", kind="automatic", outcome="completed"}', values: '0x40 _x8 0x200'}
      - {series: 'sentineld_master_last_failover_loss_bytes{job="s", instance="a", master="m"}', values: '_x20 0x20 _x8 0x200'}
      - {series: 'sentineld_master_last_failover_timestamp_seconds{job="s", instance="a", master="m"}', values: '_x20 300x20 _x8 300x200'}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[1h])', eval_time: 60m, exp_samples: []}

  - name: any other finding alerts by its code, and one cause pages once
    interval: 1m
    input_series:
      - {series: 'sentineld_finding{job="s", instance="a", severity="problem", settling="false", code="replica_written", master="$(it)''s"}', values: '1x100'}
      - {series: 'sentineld_finding{job="s", instance="b", severity="problem", settling="false", code="replica_written", master="$(it)''s"}', values: '1x100'}
      - {series: 'sentineld_finding{job="s", instance="a", severity="problem", settling="false", code="disk_full", node="n2"}', values: '1x100'}
      - {series: 'sentineld_finding{job="s", instance="a", severity="problem", settling="false", code="master_down", master="dead"}', values: '1x100'}
      - {series: 'sentineld_finding{job="s", instance="a", severity="problem", settling="false", code="failover_stuck", master="dead"}', values: '1x100'}
      - {series: 'sentineld_master_odown{job="s", instance="a", master="dead"}', values: '1x100'}
      - {series: 'sentineld_finding{job="s", instance="a", severity="problem", settling="false", code="held", master="held"}', values: '1x100'}
      - {series: 'sentineld_finding{job="s", instance="a", severity="problem", settling="false", code="paused", master="resting"}', values: '1x100'}
      - {series: 'sentineld_finding{job="s", instance="a", severity="problem", settling="true", code="master_silent", master="slow"}', values: '1x100'}
      - {series: 'sentineld_finding{job="s", instance="a", severity="problem", settling="false", code="node_silent", node="n3"}', values: '1x100'}
      - {series: 'sentineld_finding{job="t", instance="a", severity="problem", settling="false", code="no_majority"}', values: '1x100'}
      - {series: 'sentineld_finding{job="t", instance="a", severity="problem", settling="false", code="disk_full", node="n1"}', values: '1x100'}
      - {series: 'sentineld_finding{job="s", instance="a", severity="warning", settling="false", code="version_mixed", master="m"}', values: '1x100'}
      - {series: 'sentineld_finding{job="s", instance="a", severity="warning", settling="false", code="version_mixed"}', values: '7x100'}
      - {series: 'sentineld_finding{job="s", instance="a", severity="warning", settling="false", code="no_replica", master="m"}', values: '1x100'}
    alert_rule_test:
      - alertname: SentineldProblem
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: page, job: s, code: replica_written, master: "$(it)'s"}
            exp_annotations:
              summary: "s: problem replica_written of Redis master $(it)'s"
              description: >-
                Ask what it is, and for the next command: sentinelctl explain '$(it)'\''s'
              runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#an-alert-names-a-code
          - exp_labels: {severity: page, job: s, code: disk_full, node: n2}
            exp_annotations:
              summary: 's: problem disk_full of node n2'
              description: 'Ask what it is, and for the next command: sentinelctl status'
              runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#an-alert-names-a-code
      - alertname: SentineldWarning
        eval_time: 65m
        exp_alerts:
          - exp_labels: {severity: warning, job: s, code: version_mixed}
            exp_annotations:
              summary: 's: warnings version_mixed: 8'
              description: 'Ask whom they concern, and what to do: sentinelctl doctor'
              runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#an-alert-names-a-code
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing", job="t"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="SentineldNoLeader"}', value: 1}]
