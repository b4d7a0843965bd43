# Prometheus alerting rules for sentineld. Severity "page" needs immediate action. Severity "warning" needs attention today.
# No alert fires during a planned switchover, a rolling upgrade or a node restart.
# Use a separate Prometheus job for each cluster, because the rules identify a cluster by its job label.
# Metrics from a node without a leader are mostly ignored: the node may be partitioned, and its view of the masters may be stale.
# runbook_url links to the steps to take. findings_url links to the matching entry in the findings reference.
# Master names in commands are shell-quoted. Keep the rules in this order, because later rules use the results of earlier ones.
# deploy/chart/rules.yml is a copy of deploy/prometheus/sentineld.rules.yml, because a chart cannot read outside its folder.
groups:
  - name: sentineld
    interval: 15s # RedisClientsFailing needs this interval, and a scrape_interval of 15s or less, to page within 90 s.
    rules:
      # The findings of sentinelctl status, except those that the cluster is resolving automatically.
      # A damaged node has no leader, but its report about itself is current.
      - record: job:sentineld_finding:max
        expr: |
          max by (job, severity, code, master, node) (
            (sentineld_finding{settling="false"} unless on (job, instance) sentineld_raft_has_leader == 0)
            or sentineld_finding{settling="false", code=~"node_damaged|node_not_repaired"}
          )

      # The masters whose clients get errors or no replies, except during an ordinary failover.
      # The ODOWN state and the down votes cover scrapes that timed out waiting for the findings.
      # If no node has a leader, the findings of every node count, unless another node sees that the clients are served.
      - record: job:sentineld_finding_clients_failing:max
        expr: |
          group by (job, master) (
            (
              sentineld_finding_clients_failing{severity="problem", settling="false"}
              or (sentineld_master_odown == 1 or sentineld_master_down_votes > on (job, instance) group_left () (sentineld_raft_voters / 2))
              unless on (job, instance, master) sentineld_finding{code="master_down", settling="true"}
            )
            unless on (job, instance) sentineld_raft_has_leader == 0
            or sentineld_finding_clients_failing{severity="problem", settling="false"}
            unless on (job) sentineld_raft_has_leader == 1
            unless on (job, master) sentineld_master_served == 1
          )

      # One alert per cluster. It keeps firing for 2 minutes after the last failure, so that a gap in the findings,
      # for example after a leader change, does not cause a second page.
      - alert: RedisClientsFailing
        expr: |
          group by (job) (
            job:sentineld_finding_clients_failing:max
            or max_over_time(job:sentineld_finding_clients_failing:max[2m])
            and on (job) ALERTS{alertname="RedisClientsFailing", alertstate="firing"}
          )
        for: 30s
        labels: {severity: page}
        annotations:
          summary: >-
            {{ $failing := printf "job:sentineld_finding_clients_failing:max{job=%q}" $labels.job -}}
            {{ $masters := printf "%s or on (job) max_over_time(%s[2m])" $failing $failing | query | sortByLabel "master" -}}
            {{ $labels.job }}: clients of {{ len $masters }} Redis master{{ if ne (len $masters) 1 }}s{{ end }} are failing:
            {{ range $i, $m := $masters }}{{ if lt $i 3 }}{{ if $i }}, {{ end }}{{ $m.Labels.master }}{{ end }}{{ end }}{{ if gt (len $masters) 3 }}, ...{{ end }}
          description: 'Clients get errors or no replies. To see the cause and the fix, run: sentinelctl status'
          runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#redisclientsfailing-alert

      # This alert and the next one are warnings, because RedisClientsFailing pages once for all masters.
      - alert: RedisMasterDown
        expr: max by (job, master) (sentineld_master_odown unless on (job, instance) sentineld_raft_has_leader == 0) == 1
        for: 30s
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.job }}: Redis master {{ $labels.master }} is down, and no replica has been promoted'
          description: >-
            Clients cannot write. To see what is blocking the failover, run: sentinelctl explain {{ if match "^-" $labels.master }}-- {{ end }}'{{ reReplaceAll "'" `'\''` $labels.master }}'
          runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#a-master-is-down-but-no-failover-happens
          findings_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/reference/findings.md#master_down

      - alert: RedisMasterDownWithoutQuorum
        expr: |
          max by (job, master) (
            sentineld_master_down_votes > on (job, instance) group_left () (sentineld_raft_voters / 2)
            and sentineld_master_odown == 0
            unless on (job, instance) sentineld_raft_has_leader == 0
          ) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.job }}: a majority of sentineld nodes consider Redis master {{ $labels.master }} down, but its quorum is not reached'
          description: >-
            No failover can start. Start the nodes that are down, or lower the quorum. For the exact command, run: sentinelctl explain {{ if match "^-" $labels.master }}-- {{ end }}'{{ reReplaceAll "'" `'\''` $labels.master }}'
          runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#a-master-is-down-but-no-failover-happens
          findings_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/reference/findings.md#master_down

      - alert: RedisMasterHeld
        expr: max by (job, master) (job:sentineld_finding:max{code="held"})
        for: 1m
        labels: {severity: page}
        annotations:
          summary: '{{ $labels.job }}: Redis master {{ $labels.master }} is held: its instances contradict the cluster state, and an operator must choose the master'
          description: >-
            Two instances may be accepting writes (split-brain), and the writes on one of them will be lost. To see the reason and the state of each instance, run: sentinelctl explain {{ if match "^-" $labels.master }}-- {{ end }}'{{ reReplaceAll "'" `'\''` $labels.master }}'
          runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#a-master-is-held
          findings_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/reference/findings.md#held

      - alert: SentineldNoLeader
        expr: max by (job) (sentineld_raft_has_leader) == 0 or max by (job) (job:sentineld_finding:max{code="no_majority"})
        for: 1m
        labels: {severity: page}
        annotations:
          summary: '{{ $labels.job }}: the sentineld cluster has no working leader, so it cannot fail over any Redis master'
          description: 'Start the nodes that are down. A majority of the nodes must be running and able to reach each other. To check a single node, run: sentinelctl --endpoints HOST --local status'
          runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#no-cluster-or-no-leader
          findings_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/reference/findings.md#no_leader

      # Fires if a cluster that had metrics within the last day has none now, or if no cluster has any.
      # If you rename or remove a job, silence this alert for a day.
      - alert: SentineldUnseen
        expr: |
          group by (job) (last_over_time(sentineld_node_info[1d])) unless on (job) sentineld_node_info
          or absent(last_over_time(sentineld_node_info[1d]))
        for: 2m
        labels: {severity: page}
        annotations:
          summary: '{{ or $labels.job "sentineld" }}: Prometheus receives no metrics from any sentineld node'
          description: 'Check that sentineld is running on the nodes (systemctl status sentineld), and that Prometheus can reach their http-port.'
          runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#prometheus-receives-no-metrics

      - alert: RedisFailoversAgainAndAgain
        expr: max by (job, master) (max_over_time(job:sentineld_finding:max{code="failovers_repeat"}[2m])) # covers the gap after a leader change
        labels: {severity: page}
        annotations:
          summary: '{{ $labels.job }}: Redis master {{ $labels.master }} was failed over three or more times within an hour'
          description: >-
            Each failover can lose writes. To see which nodes considered the master down, and why, run: sentinelctl history {{ if match "^-" $labels.master }}-- {{ end }}'{{ reReplaceAll "'" `'\''` $labels.master }}'
          runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#unexpected-or-repeated-failovers
          findings_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/reference/findings.md#failovers_repeat

      - alert: RedisFailedOver
        expr: max by (job, master) (sum by (job, instance, master) (increase(sentineld_master_failovers_total{kind="automatic", outcome=~"completed|timed_out"}[15m]))) > 0.5
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.job }}: Redis master {{ $labels.master }} went down, and a replica was promoted'
          description: >-
            To see the cause and any lost writes, run: sentinelctl history {{ if match "^-" $labels.master }}-- {{ end }}'{{ reReplaceAll "'" `'\''` $labels.master }}'
          runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#unexpected-or-repeated-failovers

      - alert: RedisWritesLost
        expr: max by (job, master) (sentineld_master_last_failover_loss_bytes > 0 and time() - sentineld_master_last_failover_timestamp_seconds < 3600)
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.job }}: the last failover of Redis master {{ $labels.master }} lost at least {{ $value | humanize1024 }}B of writes'
          description: >-
            To see which instance had the writes, and whether they were saved, run: sentinelctl history --steps {{ if match "^-" $labels.master }}-- {{ end }}'{{ reReplaceAll "'" `'\''` $labels.master }}'
          runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#writes-are-missing-after-a-failover

      - alert: RedisSyncWritesMayBeLost
        expr: max by (job, master) (job:sentineld_finding:max{code="sync_reset"})
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.job }}: Redis master {{ $labels.master }} restarted, and no in-sync replica kept its data'
          description: >-
            Acknowledged writes may have been lost. To see when, run: sentinelctl history {{ if match "^-" $labels.master }}-- {{ end }}'{{ reReplaceAll "'" `'\''` $labels.master }}'
          runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/reference/findings.md#sync_reset
          findings_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/reference/findings.md#sync_reset

      # Only the leader's metrics are used. A master without replicas is assumed to be intentional.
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
          summary: '{{ $labels.job }}: if Redis master {{ $labels.master }} failed now, no replica could take over'
          description: >-
            To see what is blocking a failover, run: sentinelctl explain {{ if match "^-" $labels.master }}-- {{ end }}'{{ reReplaceAll "'" `'\''` $labels.master }}'
          runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#a-master-is-down-but-no-failover-happens
          findings_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/reference/findings.md

      - alert: RedisReplicaDown
        expr: max by (job, master) (job:sentineld_finding:max{code="instance_silent"})
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.job }}: Redis master {{ $labels.master }} has had replicas down for an hour; currently down: {{ $value }}'
          description: >-
            Start the replicas. If a replica is permanently gone, remove it with sentinelctl forget. To list the replicas, run: sentinelctl replicas {{ if match "^-" $labels.master }}-- {{ end }}'{{ reReplaceAll "'" `'\''` $labels.master }}'
          runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#a-replica-is-down-or-a-former-master-does-not-rejoin
          findings_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/reference/findings.md#instance_silent

      - alert: RedisPasswordRejected
        expr: max by (job, master) (job:sentineld_finding:max{code=~"login_rejected|tls_refused"})
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.job }}: Redis master {{ $labels.master }} or one of its replicas rejects the credentials or the TLS handshake of a sentineld node'
          description: >-
            If the password is wrong, pass the correct one on standard input to: sentinelctl set {{ if match "^-" $labels.master }}-- {{ end }}'{{ reReplaceAll "'" `'\''` $labels.master }}' auth-pass=-
          runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#a-master-rejects-the-password
          findings_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/reference/findings.md#login_rejected

      - alert: RedisMasterPaused
        expr: max by (job, master) (job:sentineld_finding:max{code="paused"})
        for: 4h
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.job }}: automatic failover of Redis master {{ $labels.master }} has been paused for more than four hours'
          description: >-
            If the maintenance work is done, run: sentinelctl resume {{ if match "^-" $labels.master }}-- {{ end }}'{{ reReplaceAll "'" `'\''` $labels.master }}'
          runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#a-master-is-down-but-no-failover-happens
          findings_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/reference/findings.md#paused

      # The master label is absent for the cluster state. In its first two days, a backup may have no schedule yet:
      # a few manual backups make the finding appear within minutes. max_over_time covers the gap after a leader change.
      - alert: SentineldBackupOverdue
        expr: |
          max by (job, code, master) (max_over_time(job:sentineld_finding:max{code=~"state_backup_overdue|data_backup_overdue"}[2m]))
          unless on (job, master) time() - max_over_time(sentineld_backup_first_success_timestamp_seconds[5m]) < 2 * 86400
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.job }}: the {{ if eq $labels.code "state_backup_overdue" }}backup of the cluster state{{ else }}data backup of {{ with $labels.master }}Redis master {{ . }}{{ else }}more Redis masters{{ end }}{{ end }} is overdue'
          description: 'Check the log of the timer or CronJob. To see the last success, and how to dismiss a backup that you no longer make, run: sentinelctl doctor'
          runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/guides/data-backup.md#overdue-backups
          findings_url: 'https://github.com/raftsentinel/raftsentinel/blob/main/docs/reference/findings.md#{{ $labels.code }}'

      - alert: SentineldNodeMissing
        expr: count by (job) (group by (job, node) (job:sentineld_finding:max{code=~"node_silent|node_unheard"}))
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.job }}: unreachable sentineld nodes: {{ $value }}'
          description: 'The cluster keeps working while a majority of the nodes is reachable. Start the missing nodes, or fix their network. To list them, run: sentinelctl nodes'
          runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#alerts-about-sentineld-nodes
          findings_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/reference/findings.md#node_silent

      - alert: SentineldVersionsDiffer
        expr: count by (job) (count by (job, version) (sentineld_build_info and on (job, instance) sentineld_node_info)) > 1
        for: 1d
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.job }}: the sentineld nodes have been running different versions for a day'
          description: 'Finish the upgrade. New features stay disabled until every node supports them. To see the version of each node, run: sentinelctl nodes'
          runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#alerts-about-sentineld-nodes
          findings_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/reference/findings.md#versions_differ

      - alert: SentineldCertificateEnds
        expr: min by (job, instance) (sentineld_certificate_end_timestamp_seconds) - time() < 14 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.job }}: a certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}'
          description: 'After the certificate expires, nodes and clients cannot connect. Replace the certificate file. The node reloads it without a restart.'
          runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#alerts-about-sentineld-nodes
          findings_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/reference/findings.md#node_certificate_ends

      - alert: SentineldDiskSlow
        expr: max by (job, instance) (sentineld_raft_log_write_p50_seconds) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.job }}: the disk of {{ $labels.instance }} takes {{ $value | humanizeDuration }} to write a Raft log entry'
          description: 'Every failover waits for a disk write on a majority of the nodes. Move the data directory (dir) to a dedicated or faster disk.'
          runbook_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/troubleshooting.md#alerts-about-sentineld-nodes
          findings_url: https://github.com/raftsentinel/raftsentinel/blob/main/docs/reference/findings.md#fsync_slow

      # Every problem that has no alert above. Suppressed for a cluster or master that is already paging.
      # RedisClientsFailing does not suppress a problem that has already paged, which would page again after the outage.
      - alert: SentineldProblem
        expr: |
          max by (job, code, master, node) (job:sentineld_finding:max{
            severity="problem",
            code!~"instance_silent|login_rejected|tls_refused|node_silent|node_unheard|fsync_too_slow",
            code!~"paused|failover_blocked|no_promotable|replication_down|quorum_unreachable|quorum_unheard|sync_no_member",
            code!="sync_no_suitable_member"
          })
          unless on (job, master) ALERTS{alertname=~"RedisMaster(Down|DownWithoutQuorum|Held)|RedisFailoversAgainAndAgain"}
          unless on (job) ALERTS{alertname="SentineldNoLeader"}
          unless on (job, code, master, node) (
            job:sentineld_finding:max and on (job) ALERTS{alertname="RedisClientsFailing", alertstate="firing"}
            unless on (job, code, master, node) ALERTS{alertname="SentineldProblem", alertstate="firing"}
          )
        for: 10m
        labels: {severity: page}
        annotations:
          summary: '{{ $labels.job }}: problem {{ $labels.code }}{{ with $labels.master }} on Redis master {{ . }}{{ end }}{{ with $labels.node }} on node {{ . }}{{ end }}'
          description: >-
            For details and the suggested fix, run: sentinelctl {{ if $labels.master }}explain {{ if match "^-" $labels.master }}-- {{ end }}'{{ reReplaceAll "'" `'\''` $labels.master }}'{{ else }}status{{ end }}
          runbook_url: 'https://github.com/raftsentinel/raftsentinel/blob/main/docs/reference/findings.md#{{ $labels.code }}'
          findings_url: 'https://github.com/raftsentinel/raftsentinel/blob/main/docs/reference/findings.md#{{ $labels.code }}'

      # Every warning that has no alert above and is not usually intentional. One alert per code covers all masters and nodes.
      - alert: SentineldWarning
        expr: |
          sum by (job, code) (job:sentineld_finding:max{
            severity="warning",
            code!~"versions_differ|node_certificate_ends|replica_syncing|state_backup_overdue|data_backup_overdue",
            code!~"no_replica|node_drained|instance_silent_maintained|recent_failover|sync_reset|sync_restart_unsafe|rotation_unfinished"
          })
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.job }}: warning {{ $labels.code }} (count: {{ $value }})'
          description: 'To see the affected masters and nodes, and the suggested fix, run: sentinelctl doctor'
          runbook_url: 'https://github.com/raftsentinel/raftsentinel/blob/main/docs/reference/findings.md#{{ $labels.code }}'
          findings_url: 'https://github.com/raftsentinel/raftsentinel/blob/main/docs/reference/findings.md#{{ $labels.code }}'
