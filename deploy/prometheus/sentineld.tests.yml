# promtool test rules sentineld.tests.yml
rule_files: [sentineld.rules.yml]
evaluation_interval: 1m

tests:
  - name: a successful failover causes only warnings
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
              summary: 's: Redis master m went down, and a replica was promoted'
              description: "To see the cause and any lost writes, run: sentinelctl history 'm'"
              runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#unexpected-or-repeated-failovers
      - alertname: RedisWritesLost
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, job: s, master: m}
            exp_annotations:
              summary: 's: the last failover of Redis master m lost at least 2kiB of writes'
              description: "To see which instance had the writes, and whether they were saved, run: sentinelctl history --steps 'm'"
              runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#writes-are-missing-after-a-failover

  - name: a master in synchronous mode restarts, and no member keeps its data
    interval: 15s
    input_series:
      - {series: 'sentineld_finding{job="s", instance="a", severity="warning", code="sync_reset", master="m", settling="false"}', values: '_x10 1x240'}
    alert_rule_test:
      - alertname: RedisSyncWritesMayBeLost
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: warning, job: s, master: m}
            exp_annotations:
              summary: 's: Redis master m restarted, and no in-sync replica kept its data'
              description: "Acknowledged writes may have been lost. To see when, run: sentinelctl history 'm'"
              runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/reference/findings.md#sync_reset
              findings_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/reference/findings.md#sync_reset

  - name: a master fails, and no replica is promoted
    interval: 15s
    input_series:
      - {series: 'sentineld_master_odown{job="s", instance="a", master="m"}', values: '0x10 1x100'}
      - {series: 'sentineld_master_odown{job="s", instance="b", master="m"}', values: '0x10 1x100'}
      - {series: 'sentineld_master_odown{job="s", instance="a", master="other"}', values: '0x110'}
    alert_rule_test:
      - alertname: RedisClientsFailing
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: page, job: s}
            exp_annotations:
              summary: 's: clients of 1 Redis master are failing: m'
              description: 'Clients get errors or no replies. To see the cause and the fix, run: sentinelctl status'
              runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#redisclientsfailing-alert
      - alertname: RedisMasterDown
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: warning, job: s, master: m}
            exp_annotations:
              summary: 's: Redis master m is down, and no replica has been promoted'
              description: "Clients cannot write. To see what is blocking the failover, run: sentinelctl explain 'm'"
              runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#a-master-is-down-but-no-failover-happens
              findings_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/reference/findings.md#master_down

  # One of three nodes is down, and the master's quorum is three. Node c of another cluster is partitioned, and does not know that its master was replaced.
  - name: a master fails and its quorum is not reached, a replica is down, and a node is partitioned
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
      - alertname: RedisClientsFailing
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: page, job: s}
            exp_annotations:
              summary: 's: clients of 1 Redis master are failing: m'
              description: 'Clients get errors or no replies. To see the cause and the fix, run: sentinelctl status'
              runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#redisclientsfailing-alert
      - {alertname: RedisMasterDown, eval_time: 1h}
      - alertname: RedisMasterDownWithoutQuorum
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, job: s, master: m}
            exp_annotations:
              summary: 's: a majority of sentineld nodes consider Redis master m down, but its quorum is not reached'
              description: "No failover can start. Start the nodes that are down, or lower the quorum. For the exact command, run: sentinelctl explain 'm'"
              runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#a-master-is-down-but-no-failover-happens
              findings_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/reference/findings.md#master_down
      - alertname: RedisReplicaDown
        eval_time: 65m
        exp_alerts:
          - exp_labels: {severity: warning, job: s, master: one}
            exp_annotations:
              summary: 's: Redis master one has had replicas down for an hour; currently down: 1'
              description: "Start the replicas. If a replica is permanently gone, remove it with sentinelctl forget. To list the replicas, run: sentinelctl replicas 'one'"
              runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#a-replica-is-down-or-a-former-master-does-not-rejoin
              findings_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/reference/findings.md#instance_silent

  - name: a master is held, and another fails over repeatedly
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
              summary: 's: Redis master m is held: its instances contradict the cluster state, and an operator must choose the master'
              description: "Two instances may be accepting writes (split-brain), and the writes on one of them will be lost. To see the reason and the state of each instance, run: sentinelctl explain 'm'"
              runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#a-master-is-held
              findings_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/reference/findings.md#held
      - {alertname: RedisFailoversAgainAndAgain, eval_time: 25m}
      - alertname: RedisFailoversAgainAndAgain
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: page, job: s, master: n}
            exp_annotations:
              summary: 's: Redis master n was failed over three or more times within an hour'
              description: "Each failover can lose writes. To see which nodes considered the master down, and why, run: sentinelctl history 'n'"
              runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#unexpected-or-repeated-failovers
              findings_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/reference/findings.md#failovers_repeat

  - name: the cluster loses its leader, and then all nodes go down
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
              summary: 's: the sentineld cluster has no working leader, so it cannot fail over any Redis master'
              description: 'Start the nodes that are down. A majority of the nodes must be running and able to reach each other. To check a single node, run: sentinelctl --endpoints HOST --local status'
              runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#no-cluster-or-no-leader
              findings_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/reference/findings.md#no_leader
      - {alertname: SentineldUnseen, eval_time: 10m}
      - alertname: SentineldUnseen
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: page, job: s}
            exp_annotations:
              summary: 's: Prometheus receives no metrics from any sentineld node'
              description: 'Check that sentineld is running on the nodes (systemctl status sentineld), and that Prometheus can reach their http-port.'
              runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#prometheus-receives-no-metrics

  # Node b is a follower. It does not know about the missing ACL permissions on m, and reports a blocker for n that the leader does not.
  - name: the leader reports that no replica could take over, and intentional cases are ignored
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
              summary: 's: if Redis master m failed now, no replica could take over'
              description: "To see what is blocking a failover, run: sentinelctl explain 'm'"
              runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#a-master-is-down-but-no-failover-happens
              findings_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/reference/findings.md
      - alertname: RedisMasterPaused
        eval_time: 5h
        exp_alerts:
          - exp_labels: {severity: warning, job: s, master: paused}
            exp_annotations:
              summary: 's: automatic failover of Redis master paused has been paused for more than four hours'
              description: "If the maintenance work is done, run: sentinelctl resume 'paused'"
              runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#a-master-is-down-but-no-failover-happens
              findings_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/reference/findings.md#paused

  - name: a node is missing, an upgrade was not finished, a certificate expires, a disk is slow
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
              summary: 's: unreachable sentineld nodes: 1'
              description: 'The cluster keeps working while a majority of the nodes is reachable. Start the missing nodes, or fix their network. To list them, run: sentinelctl nodes'
              runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#alerts-about-sentineld-nodes
              findings_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/reference/findings.md#node_silent
      - {alertname: SentineldVersionsDiffer, eval_time: 12h}
      - alertname: SentineldVersionsDiffer
        eval_time: 25h
        exp_alerts:
          - exp_labels: {severity: warning, job: s}
            exp_annotations:
              summary: 's: the sentineld nodes have been running different versions for a day'
              description: 'Finish the upgrade. New features stay disabled until every node supports them. To see the version of each node, run: sentinelctl nodes'
              runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#alerts-about-sentineld-nodes
              findings_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/reference/findings.md#versions_differ
      - alertname: SentineldCertificateEnds
        eval_time: 5h
        exp_alerts:
          - exp_labels: {severity: warning, job: s, instance: a}
            exp_annotations:
              summary: 's: a certificate of a expires in 10d 5h 0m 0s'
              description: 'After the certificate expires, nodes and clients cannot connect. Replace the certificate file. The node reloads it without a restart.'
              runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#alerts-about-sentineld-nodes
              findings_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/reference/findings.md#node_certificate_ends
      - alertname: SentineldDiskSlow
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: warning, job: s, instance: a}
            exp_annotations:
              summary: 's: the disk of a takes 500ms to write a Raft log entry'
              description: 'Every failover waits for a disk write on a majority of the nodes. Move the data directory (dir) to a dedicated or faster disk.'
              runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#alerts-about-sentineld-nodes
              findings_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/reference/findings.md#fsync_slow

  - name: alerts are separate for each cluster, even if names are the same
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
              summary: 't: the sentineld cluster has no working leader, so it cannot fail over any Redis master'
              description: 'Start the nodes that are down. A majority of the nodes must be running and able to reach each other. To check a single node, run: sentinelctl --endpoints HOST --local status'
              runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#no-cluster-or-no-leader
              findings_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/reference/findings.md#no_leader
      - alertname: SentineldUnseen
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: page, job: gone}
            exp_annotations:
              summary: 'gone: Prometheus receives no metrics from any sentineld node'
              description: 'Check that sentineld is running on the nodes (systemctl status sentineld), and that Prometheus can reach their http-port.'
              runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#prometheus-receives-no-metrics
      - alertname: SentineldNodeMissing
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, job: s}
            exp_annotations:
              summary: 's: unreachable sentineld nodes: 1'
              description: 'The cluster keeps working while a majority of the nodes is reachable. Start the missing nodes, or fix their network. To list them, run: sentinelctl nodes'
              runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#alerts-about-sentineld-nodes
              findings_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/reference/findings.md#node_silent
      - alertname: RedisPasswordRejected
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, job: s, master: m}
            exp_annotations:
              summary: 's: Redis master m or one of its replicas rejects the credentials or the TLS handshake of a sentineld node'
              description: "If the password is wrong, pass the correct one on standard input to: sentinelctl set 'm' auth-pass=-"
              runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#a-master-rejects-the-password
              findings_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/reference/findings.md#login_rejected
    promql_expr_test:
      - {expr: 'ALERTS{alertname="SentineldVersionsDiffer"}', eval_time: 20m, exp_samples: []}

  # An operator switches the master over. Then three nodes are upgraded one at a time; each is down for a minute and loading for another.
  - name: no alert fires during a pause, a planned switchover, an upgrade or a node restart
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
      - {series: 'sentineld_finding{job="u", instance="a", severity="problem", settling="false", code="master_down", master="dead"}', values: '1x100'}
      - {series: 'sentineld_finding{job="u", instance="a", severity="problem", settling="false", code="failover_stuck", master="dead"}', values: '1x100'}
      - {series: 'sentineld_master_odown{job="u", instance="a", master="dead"}', values: '1x100'}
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
              summary: "s: problem replica_written on Redis master $(it)'s"
              description: >-
                For details and the suggested fix, run: sentinelctl explain '$(it)'\''s'
              runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/reference/findings.md#replica_written
              findings_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/reference/findings.md#replica_written
          - exp_labels: {severity: page, job: s, code: disk_full, node: n2}
            exp_annotations:
              summary: 's: problem disk_full on node n2'
              description: 'For details and the suggested fix, run: sentinelctl status'
              runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/reference/findings.md#disk_full
              findings_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/reference/findings.md#disk_full
      - alertname: SentineldWarning
        eval_time: 65m
        exp_alerts:
          - exp_labels: {severity: warning, job: s, code: version_mixed}
            exp_annotations:
              summary: 's: warning version_mixed (count: 8)'
              description: 'To see the affected masters and nodes, and the suggested fix, run: sentinelctl doctor'
              runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/reference/findings.md#version_mixed
              findings_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/reference/findings.md#version_mixed
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing", job="t"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="SentineldNoLeader"}', value: 1}]

  - name: a dispute and a node that is not repaired page once, even if only that node reports it
    interval: 1m
    input_series:
      - {series: 'sentineld_node_info{job="s", instance="a"}', values: '1x90'}
      - {series: 'sentineld_raft_has_leader{job="s", instance="a"}', values: '1x30'}
      - {series: 'sentineld_raft_has_leader{job="s", instance="b"}', values: '1x30'}
      - {series: 'sentineld_raft_has_leader{job="s", instance="c"}', values: '0x30'}
      - series: >-
          sentineld_finding{job="s", instance="a", severity="problem", settling="false",
          code="state_disputed"}
        values: '1x30'
      - series: >-
          sentineld_finding{job="s", instance="b", severity="problem", settling="false",
          code="state_disputed"}
        values: '1x30'
      - series: >-
          sentineld_finding{job="s", instance="c", severity="problem", settling="false",
          code="node_not_repaired", node="n3"}
        values: '1x30'
      - series: >-
          sentineld_finding{job="s", instance="c", severity="problem", settling="false",
          code="node_no_leader", node="n3"}
        values: '1x30'
    promql_expr_test:
      - expr: count by (alertname, code) (ALERTS{alertstate="firing", severity="page"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="SentineldProblem", code="state_disputed"}', value: 1}
          - {labels: '{alertname="SentineldProblem", code="node_not_repaired"}', value: 1}

  - name: an automatic repair pages no one
    interval: 1m
    input_series:
      - {series: 'sentineld_node_info{job="s", instance="a"}', values: '1x90'}
      - {series: 'sentineld_raft_has_leader{job="s", instance="a"}', values: '1x90'}
      - {series: 'sentineld_raft_has_leader{job="s", instance="c"}', values: '1x4 0 1x85'}
      - series: >-
          sentineld_finding{job="s", instance="c", severity="problem", settling="false",
          code="node_damaged", node="n3"}
        values: '_x5 1 stale'
      - series: >-
          sentineld_finding{job="s", instance="a", severity="warning", settling="false",
          code="node_repaired", node="n3"}
        values: '_x6 1x84'
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing", severity="page"}[80m])', eval_time: 80m, exp_samples: []}
      - expr: count by (alertname, code) (ALERTS{alertstate="firing"})
        eval_time: 80m
        exp_samples: [{labels: '{alertname="SentineldWarning", code="node_repaired"}', value: 1}]

  # Time starts at 0. The state and m have had backups for ten days, and the first backup of "new" is 47 hours old.
  - name: an overdue backup raises one warning, except in its first two days
    interval: 1m
    input_series:
      - {series: 'sentineld_node_info{job="s", instance="a"}', values: '1x120'}
      - {series: 'sentineld_raft_has_leader{job="s", instance="a"}', values: '1x120'}
      - series: 'sentineld_backup_first_success_timestamp_seconds{job="s", instance="a", kind="state"}'
        values: '-864000x120'
      - series: 'sentineld_backup_first_success_timestamp_seconds{job="s", instance="a", kind="data", master="m"}'
        values: '-864000x120'
      - series: 'sentineld_backup_first_success_timestamp_seconds{job="s", instance="a", kind="data", master="new"}'
        values: '-169200x120'
      - series: 'sentineld_finding{job="s", instance="a", severity="warning", settling="false", code="state_backup_overdue"}'
        values: '1x40 stale'
      - series: >-
          sentineld_finding{job="s", instance="a", severity="warning", settling="false",
          code="data_backup_overdue", master="m"}
        values: '1x120'
      - series: >-
          sentineld_finding{job="s", instance="a", severity="warning", settling="false",
          code="data_backup_overdue", master="new"}
        values: '1x120'
      - series: >-
          sentineld_finding{job="s", instance="a", severity="warning", settling="false",
          code="rotation_unfinished", master="m"}
        values: '1x120'
    alert_rule_test:
      - {alertname: SentineldBackupOverdue, eval_time: 10m, exp_alerts: []}
      - alertname: SentineldBackupOverdue
        eval_time: 30m
        exp_alerts:
          - exp_labels: {job: s, severity: warning, code: state_backup_overdue}
            exp_annotations:
              summary: 's: the backup of the cluster state is overdue'
              description: &overdue 'Check the log of the timer or CronJob. To see the last success, and how to dismiss a backup that you no longer make, run: sentinelctl doctor'
              runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/guides/data-backup.md#overdue-backups
              findings_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/reference/findings.md#state_backup_overdue
          - exp_labels: {job: s, severity: warning, code: data_backup_overdue, master: m}
            exp_annotations:
              summary: 's: the data backup of Redis master m is overdue'
              description: *overdue
              runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/guides/data-backup.md#overdue-backups
              findings_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/reference/findings.md#data_backup_overdue
    promql_expr_test:
      - expr: count by (alertname, master) (ALERTS{alertstate="firing"})
        eval_time: 90m
        exp_samples:
          - {labels: '{alertname="SentineldBackupOverdue", master="m"}', value: 1}
          - {labels: '{alertname="SentineldBackupOverdue", master="new"}', value: 1}
