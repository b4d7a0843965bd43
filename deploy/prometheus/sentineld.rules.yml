# Alerts for sentineld. severity page: somebody must act now. severity warning: somebody must look at it today.
# Nothing here fires in a planned switchover, a rolling upgrade or the restart of a node.
# Give each cluster a job of its own in Prometheus: the label job tells clusters apart.
# A node that hears no leader may be cut off, and what it knows of masters may be old: it does not count.
# A master's name in a command is quoted for a shell. The order of the rules matters: later ones read what earlier ones have found.
groups:
  - name: sentineld
    rules:
      # The list of sentinelctl status, without what the cluster ends by itself.
      - record: job:sentineld_finding:max
        expr: max by (job, severity, code, master, node) (sentineld_finding{settling="false"} unless on (job, instance) sentineld_raft_has_leader == 0)

      - alert: RedisMasterDown
        expr: max by (job, master) (sentineld_master_odown unless on (job, instance) sentineld_raft_has_leader == 0) == 1
        for: 30s
        labels: {severity: page}
        annotations:
          summary: '{{ $labels.job }}: Redis master {{ $labels.master }} is down, and no replica has taken its place'
          description: >-
            Ask why: sentinelctl explain {{ if match "^-" $labels.master }}-- {{ end }}'{{ reReplaceAll "'" `'\''` $labels.master }}'
          runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#a-master-is-down-and-nobody-takes-over

      - alert: RedisMasterDownWithoutQuorum
        expr: |
          max by (job, master) (
            sentineld_master_down_votes > on (job, instance) group_left () (sentineld_raft_voters / 2)
            and sentineld_master_odown == 0
            unless on (job, instance) sentineld_raft_has_leader == 0
          ) > 0
        for: 2m
        labels: {severity: page}
        annotations:
          summary: '{{ $labels.job }}: most sentineld nodes see Redis master {{ $labels.master }} as down, and its quorum is not reached'
          description: >-
            Start the nodes that are down, or lower the quorum. Ask for the command: sentinelctl explain {{ if match "^-" $labels.master }}-- {{ end }}'{{ reReplaceAll "'" `'\''` $labels.master }}'
          runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#a-master-is-down-and-nobody-takes-over

      - alert: RedisMasterHeld
        expr: max by (job, master) (job:sentineld_finding:max{code="held"})
        for: 1m
        labels: {severity: page}
        annotations:
          summary: '{{ $labels.job }}: Redis master {{ $labels.master }} is held: its instances contradict what the cluster knows, and somebody must decide'
          description: >-
            Two may be taking writes, and one of them will lose its own. See why, and what each instance has: sentinelctl explain {{ if match "^-" $labels.master }}-- {{ end }}'{{ reReplaceAll "'" `'\''` $labels.master }}'
          runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#a-master-is-held

      - alert: SentineldNoLeader
        expr: max by (job) (sentineld_raft_has_leader) == 0 or max by (job) (job:sentineld_finding:max{code="no_majority"})
        for: 1m
        labels: {severity: page}
        annotations:
          summary: '{{ $labels.job }}: no sentineld node leads, and a Redis master that dies is not replaced'
          description: 'Start the nodes that are down: more than half must run and reach each other. What a node knows: sentinelctl --endpoints HOST --local status'
          runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#no-cluster-or-no-leader

      # A cluster that was seen within the last day, and is not now; or none at all. After a job was renamed or removed on purpose, silence it for a day.
      - alert: SentineldUnseen
        expr: |
          group by (job) (last_over_time(sentineld_node_info[1d])) unless on (job) sentineld_node_info
          or absent(last_over_time(sentineld_node_info[1d]))
        for: 2m
        labels: {severity: page}
        annotations:
          summary: '{{ or $labels.job "sentineld" }}: Prometheus gets no metrics of any node'
          description: 'Look whether sentineld runs on the nodes (systemctl status sentineld), and whether Prometheus reaches their http-port.'
          runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#prometheus-gets-no-metrics

      - alert: RedisFailoversAgainAndAgain
        expr: max by (job, master) (max_over_time(job:sentineld_finding:max{code="failovers_repeat"}[2m])) # a new leader finds it anew
        labels: {severity: page}
        annotations:
          summary: '{{ $labels.job }}: Redis master {{ $labels.master }} was failed over three times or more within an hour'
          description: >-
            Each one may cost writes. Ask which nodes saw the master as down, and why: sentinelctl history {{ if match "^-" $labels.master }}-- {{ end }}'{{ reReplaceAll "'" `'\''` $labels.master }}'
          runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#failovers-without-a-crash

      - alert: RedisFailedOver
        expr: max by (job, master) (sum by (job, instance, master) (increase(sentineld_master_failovers_total{kind="automatic", outcome=~"completed|timed_out"}[15m]))) > 0.5
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.job }}: Redis master {{ $labels.master }} was down, and a replica has taken its place'
          description: >-
            Ask for the cause and the loss: sentinelctl history {{ if match "^-" $labels.master }}-- {{ end }}'{{ reReplaceAll "'" `'\''` $labels.master }}'
          runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#failovers-without-a-crash

      - alert: RedisWritesLost
        expr: max by (job, master) (sentineld_master_last_failover_loss_bytes > 0 and time() - sentineld_master_last_failover_timestamp_seconds < 3600)
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.job }}: the last failover of Redis master {{ $labels.master }} has lost {{ $value | humanize1024 }}B of writes or more'
          description: >-
            Ask which instance had them, and whether they were kept: sentinelctl history --steps {{ if match "^-" $labels.master }}-- {{ end }}'{{ reReplaceAll "'" `'\''` $labels.master }}'
          runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#writes-are-missing

      # The leader's answer alone counts. A master without any replica is taken to be meant so.
      - alert: RedisFailoverImpossible
        expr: |
          max by (job, master) (
            sentineld_master_failover_ready == 0
            and sentineld_master_odown == 0
            unless on (job, instance, master) sentineld_master_failover_blocked{reason=~"no_replica|paused|held"}
            and on (job, instance) sentineld_raft_role{role="leader"} == 1
          )
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.job }}: if Redis master {{ $labels.master }} died now, no replica would take its place'
          description: >-
            Ask what stands in the way: sentinelctl explain {{ if match "^-" $labels.master }}-- {{ end }}'{{ reReplaceAll "'" `'\''` $labels.master }}'
          runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#a-master-is-down-and-nobody-takes-over

      - alert: RedisReplicaDown
        expr: max by (job, master) (job:sentineld_finding:max{code="instance_silent"})
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.job }}: replicas of Redis master {{ $labels.master }} have been down for an hour: {{ $value }}'
          description: >-
            Start them, or drop one that is gone for good by sentinelctl forget. Ask which: sentinelctl replicas {{ if match "^-" $labels.master }}-- {{ end }}'{{ reReplaceAll "'" `'\''` $labels.master }}'
          runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#a-former-master-does-not-come-back-as-a-replica

      - alert: RedisPasswordRejected
        expr: max by (job, master) (job:sentineld_finding:max{code=~"login_rejected|tls_refused"})
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.job }}: Redis master {{ $labels.master }}, or a replica of it, rejects the login of a sentineld node'
          description: >-
            Give the cluster the right password on standard input: sentinelctl set {{ if match "^-" $labels.master }}-- {{ end }}'{{ reReplaceAll "'" `'\''` $labels.master }}' auth-pass=-
          runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#a-master-rejects-the-password

      - alert: RedisMasterPaused
        expr: max by (job, master) (job:sentineld_finding:max{code="paused"})
        for: 4h
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.job }}: failovers of Redis master {{ $labels.master }} have been paused for more than four hours'
          description: >-
            Resume it, if nobody works on it any more: sentinelctl resume {{ if match "^-" $labels.master }}-- {{ end }}'{{ reReplaceAll "'" `'\''` $labels.master }}'
          runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#a-master-is-down-and-nobody-takes-over

      - alert: SentineldNodeMissing
        expr: count by (job) (group by (job, node) (job:sentineld_finding:max{code=~"node_silent|node_unheard"}))
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.job }}: sentineld nodes that are not heard or do not answer: {{ $value }}'
          description: 'Ask which, and start them or mend their network: sentinelctl nodes. The cluster works while more than half are heard.'
          runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#a-warning-about-the-nodes

      - alert: SentineldVersionsDiffer
        expr: count by (job) (count by (job, version) (sentineld_build_info and on (job, instance) sentineld_node_info)) > 1
        for: 1d
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.job }}: the sentineld nodes have run different versions for a day'
          description: 'Finish the upgrade: new features are off until every node has them. Who runs what: sentinelctl nodes'
          runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#a-warning-about-the-nodes

      - alert: SentineldCertificateEnds
        expr: min by (job, instance) (sentineld_certificate_end_timestamp_seconds) - time() < 14 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.job }}: a certificate of {{ $labels.instance }} ends in {{ $value | humanizeDuration }}'
          description: 'Put a new one in its place, which is read without a restart. Once it has ended, nodes and clients are turned away.'
          runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#a-warning-about-the-nodes

      - alert: SentineldDiskSlow
        expr: max by (job, instance) (sentineld_raft_log_write_p50_seconds) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.job }}: the disk of {{ $labels.instance }} takes {{ $value | humanizeDuration }} to write an entry of the log'
          description: 'Give the node''s dir a disk that nobody else keeps busy. A failover waits for the disks of more than half of the nodes.'
          runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#a-warning-about-the-nodes

      # Every problem that has no alert above. A cluster or a master that pages already does not page for more.
      - alert: SentineldProblem
        expr: |
          max by (job, code, master, node) (job:sentineld_finding:max{
            severity="problem",
            code!~"instance_silent|login_rejected|tls_refused|node_silent|node_unheard|fsync_too_slow",
            code!~"paused|failover_blocked|no_promotable|replication_down|quorum_unreachable|quorum_unheard"
          })
          unless on (job, master) ALERTS{alertname=~"RedisMaster(Down|DownWithoutQuorum|Held)|RedisFailoversAgainAndAgain"}
          unless on (job) ALERTS{alertname="SentineldNoLeader"}
        for: 10m
        labels: {severity: page}
        annotations:
          summary: '{{ $labels.job }}: problem {{ $labels.code }}{{ with $labels.master }} of Redis master {{ . }}{{ end }}{{ with $labels.node }} of node {{ . }}{{ end }}'
          description: >-
            Ask what it is, and for the next command: sentinelctl {{ if $labels.master }}explain {{ if match "^-" $labels.master }}-- {{ end }}'{{ reReplaceAll "'" `'\''` $labels.master }}'{{ else }}status{{ end }}
          runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#an-alert-names-a-code

      # Every warning that has no alert above and is not taken to be meant so; one alert for all masters and nodes.
      - alert: SentineldWarning
        expr: |
          sum by (job, code) (job:sentineld_finding:max{
            severity="warning",
            code!~"versions_differ|node_not_examined|node_certificate_ends|replica_syncing",
            code!~"no_replica|node_drained|instance_silent_maintained"
          })
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.job }}: warnings {{ $labels.code }}: {{ $value }}'
          description: 'Ask whom they concern, and what to do: sentinelctl doctor'
          runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#an-alert-names-a-code
