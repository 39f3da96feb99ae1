# These are Prometheus alert rules for trilog. docs/reference/metrics.md explains how to load them.
#
# Every manager reports the whole cluster, so the rules aggregate away the label `instance`. Rules
# about groups also aggregate away `server`, which changes when another server takes over. They
# keep `job`, which is the name of the scrape job and tells clusters apart.
groups:
  - name: trilog-cluster
    rules:
      - alert: TrilogUnreachable
        # Service discovery may drop all targets, so the rule remembers the jobs of the last day.
        expr: max by (job) (max_over_time(up{job=~"trilog.*"}[1d])) unless on (job) up == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Prometheus reaches no server of {{ $labels.job }}
          description: >-
            No scrape of the cluster succeeds, so no other alert can fire. Check that the servers
            run, and that the scrape job has the right addresses and login. If the job has no
            targets any more, the alert ends after a day.

      - alert: TrilogServerDown
        expr: max by (job, server, role) (trilog_up) == 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: Server {{ $labels.server }} does not answer
          description: >-
            A server does not answer. Start it again. The cluster may not survive a second failure.

      - alert: TrilogManagersHaveNoLeader
        expr: max by (job) (trilog_manager_has_leader) == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: The managers of {{ $labels.job }} have no leader
          description: >-
            A majority of the managers is down or cut off, so topics cannot change and failed
            brokers are not replaced. Partitions may be unavailable too, without an alert of their
            own. Run `trilog explain`, and start the missing servers.

      - alert: TrilogPartitionsHaveNoLeader
        expr: |
          max by (job) (trilog_partitions_leaderless + trilog_internal_partitions_leaderless) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Partitions of {{ $labels.job }} have no leader
          description: >-
            Some partitions can be neither read nor written. Run `trilog explain`, and start the
            brokers that it names.

      - alert: TrilogPartitionsUnderReplicated
        expr: |
          max by (job) (
            trilog_partitions_underreplicated + trilog_internal_partitions_underreplicated
          ) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Partitions of {{ $labels.job }} lack a replica
          description: >-
            Some partitions have a replica on a dead broker. Start that broker, or add another one.

      - alert: TrilogDiskIsLow
        expr: min by (job, server) (trilog_disk_free_bytes) < 2 ^ 30
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: Server {{ $labels.server }} has {{ $value | humanize1024 }}B of free disk space
          description: >-
            A server has less than 1 GiB of free disk space, and refuses writes when it has none.
            Free some space, or lower the retention limits of large topics.

      - alert: TrilogCommitsAreSlow
        expr: |
          histogram_quantile(
            0.99,
            sum by (job, server, le) (rate(trilog_commit_seconds_bucket[5m]))
          ) > 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Commits on {{ $labels.server }} are slow
          description: >-
            More than 1 % of a server's writes take over a second. Check its disk
            (`trilog_disk_sync_seconds`), its processor and the network.

      - alert: TrilogStoreIsNearlyFull
        expr: max by (job) (trilog_store_bytes / trilog_store_limit_bytes) >= 0.9
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The key-value store of {{ $labels.job }} is nearly full
          description: >-
            The key-value store has reached 90 % of its limit, at which it refuses new keys and
            locks. Delete keys, or give them a time to live.

  - name: trilog-consumer-groups
    rules:
      - alert: TrilogConsumersLag
        expr: sum by (job, group) (max by (job, group, topic, partition) (trilog_group_lag)) > 1000
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Consumer group {{ $labels.group }} lags by {{ $value }} messages
          description: >-
            A consumer group is more than 1,000 messages behind. Check its members with `trilog
            group describe`, and add consumers or partitions.

      - alert: TrilogConsumersSkipMessages
        expr: max by (job, group, topic) (trilog_group_beyond_end) > 0
        labels:
          severity: warning
        annotations:
          summary: Consumer group {{ $labels.group }} will skip messages of {{ $labels.topic }}
          description: >-
            A group has committed an offset beyond the end of a partition, so it skips new messages.
            Stop its members, and correct the offset with `trilog group reset`.

      - alert: TrilogConsumersMissLostMessages
        expr: max by (job, group, topic) (trilog_group_losses) > 0
        labels:
          severity: warning
        annotations:
          summary: Consumer group {{ $labels.group }} will miss lost messages of {{ $labels.topic }}
          description: >-
            An unclean recovery may have lost messages that a group has not read. Find the offsets
            with `trilog explain`, and produce the messages again if you can.

  - name: trilog-jobs
    rules:
      - alert: TrilogJobsWait
        expr: |
          max by (job, group, topic) (trilog_jobs_oldest_ready_seconds) > 300
          unless on (job, group, topic) trilog_jobs_paused == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: Jobs of {{ $labels.group }} wait in {{ $labels.topic }}
          description: >-
            A job has been ready for five minutes in a group that is not paused. Add workers, or
            raise the group's limits with `trilog group set`.

      - alert: TrilogJobsHaveNoWorker
        expr: |
          max by (job, group, topic) (trilog_jobs_oldest_ready_seconds) > 60
          unless on (job, group, topic) (trilog_jobs_workers > 0 or trilog_jobs_paused == 1)
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Group {{ $labels.group }} has no worker for {{ $labels.topic }}
          description: >-
            A job has been ready for a minute, and its group has no worker and is not paused. Start
            a worker.

      - alert: TrilogJobsHaveNoGroup
        expr: max by (job, topic) (trilog_jobs_without_group_seconds) > 60
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: No group works on {{ $labels.topic }}
          description: >-
            An `--until-done` topic has had messages for a minute, but no group reads it. Start a
            worker.

      - alert: TrilogJobsFail
        expr: |
          sum by (job, group, topic) (rate(trilog_jobs_failed_attempts_total[5m]))
          > sum by (job, group, topic) (rate(trilog_jobs_completed_total[5m]))
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Most attempts of {{ $labels.group }} in {{ $labels.topic }} fail
          description: >-
            More attempts fail than succeed. Read the errors with `trilog job list GROUP --state
            delayed`.

      - alert: TrilogJobsDied
        expr: min by (job, group, topic) (trilog_jobs_since_death_seconds) < 3600
        labels:
          severity: warning
        annotations:
          summary: A job of {{ $labels.group }} in {{ $labels.topic }} has died
          description: >-
            A job was rejected or used up its retries within the last hour. Read its errors with
            `trilog job list GROUP --state dead`, and then retry or cancel it.

      - alert: TrilogJobsWereLost
        expr: min by (job, group, topic) (trilog_jobs_since_loss_seconds) < 3600
        labels:
          severity: critical
        annotations:
          summary: Jobs of {{ $labels.group }} in {{ $labels.topic }} were lost
          description: >-
            The message of an unfinished job was deleted within the last hour. Raise or remove the
            topic's retention limits, and enqueue the job again.

      - alert: TrilogJobsNearRetention
        expr: max by (job, group, topic) (trilog_jobs_retention_used_ratio) >= 0.5
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: Retention may delete jobs of {{ $labels.group }} in {{ $labels.topic }}
          description: >-
            An unfinished job has used up half of a retention limit. Add workers, or raise the limit
            with `trilog topic alter`.

      - alert: TrilogJobKeyIsStuck
        expr: |
          max by (job, group, topic) (trilog_jobs_stuck_key_seconds) > 300
          unless on (job, group, topic) trilog_jobs_paused == 1
        labels:
          severity: warning
        annotations:
          summary: A key of {{ $labels.group }} in {{ $labels.topic }} is stuck
          description: >-
            In an ordered group, a job has waited five minutes for an earlier job with its key. Run
            `trilog explain GROUP`, and retry or cancel the earlier job.

      - alert: TrilogJobTableIsFull
        expr: max by (job, group, topic) (trilog_jobs_full_partitions) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Group {{ $labels.group }} accepts no new jobs from {{ $labels.topic }}
          description: >-
            A group tracks as many jobs in a partition as it can, so new jobs wait. Retry or cancel
            dead and delayed jobs, or add partitions.
