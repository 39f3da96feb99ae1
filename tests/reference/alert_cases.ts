/** This module lists, for each alert rule, a situation in which it fires and some in which not. */

/**
 * Maps a series to its values for every minute, in promtool's notation: `5x20` stays at 5 for 20
 * minutes, and `0+60x20` grows by 60 a minute. Labels that a series omits get default values.
 */
export type Situation = Readonly<Record<string, string>>;

export interface AlertCase {
  readonly fires: Situation;
  readonly alsoFires?: readonly Situation[];
  /** The labels of the one alert that fires, other than its name, its severity and `job`. */
  readonly labels: string;
  readonly silent: readonly Situation[];
  /** Whether the finding is based on something else than these metrics, such as heartbeats. */
  readonly hasOtherEvidence?: boolean;
}

/** The values of the labels that a case does not set. */
export const DEFAULT_LABELS: Readonly<Record<string, string>> = {
  job: "trilog",
  server: "s1",
  role: "server",
  group: "g",
  topic: "t",
  state: "dead",
  schedule: "n",
  receiver: "r",
};

/** The alerts are evaluated after this many minutes. */
export const MINUTES = 20;

const QUEUE = 'group="g",topic="t"';
const RECEIVER = 'group="g",receiver="r"';
const SERVER = 'server="s1"';

const always = (value: number) => `${value}x${MINUTES}`;
/** Returns values that change only at the end, so that an alert with a duration is still pending. */
const justNow = (before: number, value: number) => `${before}x${MINUTES - 1} ${value}`;
const perMinute = (count: number) => `0+${count}x${MINUTES}`;

/** Returns the case of a rule that compares one metric with a threshold. */
function threshold(metric: string, bad: number, good: number, labels: string): AlertCase {
  return { fires: { [metric]: always(bad) }, labels, silent: [{ [metric]: always(good) }] };
}

/** Like `threshold`, for a rule that ignores a short problem. */
function lasting(metric: string, bad: number, good: number, labels: string): AlertCase {
  const { fires, silent } = threshold(metric, bad, good, labels);
  return { fires, labels, silent: [...silent, { [metric]: justNow(good, bad) }] };
}

const SECOND_CORE = { 'trilog_disk_shared_info{server="s2",first_broker="s1"}': always(1) };

/** Adds the situation in which a second core reports the same of the same disk. */
function oncePerDisk(alertCase: AlertCase): AlertCase {
  const { fires, alsoFires = [] } = alertCase;
  const [[metric, values]] = Object.entries(fires);
  const both = { ...fires, ...SECOND_CORE, [`${metric}{server="s2"}`]: values };
  return { ...alertCase, alsoFires: [...alsoFires, both] };
}

function expiresSoon(metric: string): AlertCase {
  const { fires, labels, silent } = threshold(metric, 21 * 86_400 - 1, 21 * 86_400, SERVER);
  return { fires, labels, silent: [...silent, { [metric]: always(0) }] };
}

function copyStart(state: string, otherState: string): AlertCase {
  const metric = (label: string) => `trilog_since_copy_start_seconds{state="${label}"}`;
  const { fires, labels, silent } = threshold(metric(state), 86_399, 86_400, SERVER);
  return { fires, labels, silent: [...silent, { [metric(otherState)]: always(1) }] };
}

function backupAge(values: string, labels = ""): Situation {
  return {
    [`trilog_backup_age_seconds${labels}`]: values,
    [`trilog_backup_interval_seconds${labels}`]: always(900),
  };
}

function unlessPaused({ fires, labels, silent }: AlertCase): AlertCase {
  return {
    fires: { ...fires, trilog_jobs_paused: always(0) },
    labels,
    silent: [...silent, { ...fires, trilog_jobs_paused: always(1) }],
  };
}

function partitions(state: string): AlertCase {
  const counts = (own: string, internal: string) => ({
    [`trilog_partitions_${state}`]: own,
    [`trilog_internal_partitions_${state}`]: internal,
  });
  const silent = [counts(always(0), always(0)), counts(justNow(0, 1), always(0))];
  return { fires: counts(always(0), always(1)), labels: "", silent, hasOtherEvidence: true };
}

/** Returns a histogram of 1,000 commits a minute, of which `slow` take more than a second. */
function commits(slow: number): Situation {
  return {
    'trilog_commit_seconds_bucket{le="1"}': perMinute(1_000 - slow),
    'trilog_commit_seconds_bucket{le="2.5"}': perMinute(1_000),
    'trilog_commit_seconds_bucket{le="+Inf"}': perMinute(1_000),
  };
}

function lags(first: number, second: number): Situation {
  return {
    'trilog_group_lag{partition="0"}': always(first),
    'trilog_group_lag{partition="1",server="s2"}': always(second),
  };
}

function attempts(failed: number, completed: number): Situation {
  return {
    trilog_jobs_recent_failures: always(failed),
    trilog_jobs_recent_completions: always(completed),
  };
}

function heldBack(reason: string): Situation {
  return { [`trilog_jobs_held_back{reason="${reason}"}`]: always(1) };
}

function heldBackCase(reason: string, otherReason: string): AlertCase {
  return { fires: heldBack(reason), labels: 'group="g"', silent: [heldBack(otherReason)] };
}

function store(bytes: number): Situation {
  return {
    trilog_store_keys: always(1),
    trilog_store_bytes: always(bytes * 2 ** 20),
    trilog_store_limit_bytes: always(100 * 2 ** 20),
  };
}

function waiting(seconds: number, workers: number, running = 0): Situation {
  return {
    'trilog_jobs{state="running"}': always(running),
    trilog_jobs_oldest_ready_seconds: always(seconds),
    trilog_jobs_workers: always(workers),
  };
}

export const ALERT_CASES: Readonly<Record<string, AlertCase>> = {
  TrilogUnreachable: {
    hasOtherEvidence: true,
    fires: { up: always(0) },
    alsoFires: [{ up: "1x5 stale" }],
    labels: "",
    silent: [
      { 'up{instance="a"}': always(0), 'up{instance="b"}': always(1) },
      { 'up{job="other"}': always(0) },
    ],
  },
  TrilogServerDown: {
    hasOtherEvidence: true,
    fires: { trilog_up: always(0), 'trilog_up{server="s2"}': always(1) },
    labels: `${SERVER},role="server"`,
    silent: [
      { trilog_up: justNow(1, 0) },
      // One manager is cut off from the server, but the other reaches it.
      { 'trilog_up{instance="a"}': always(0), 'trilog_up{instance="b"}': always(1) },
    ],
  },
  TrilogManagersHaveNoLeader: {
    hasOtherEvidence: true,
    fires: { trilog_manager_has_leader: always(0) },
    labels: "",
    silent: [
      { trilog_manager_has_leader: justNow(1, 0) },
      { trilog_manager_has_leader: always(0), 'trilog_manager_has_leader{server="s2"}': always(1) },
    ],
  },
  TrilogPartitionsHaveNoLeader: partitions("leaderless"),
  TrilogPartitionsUnderReplicated: partitions("underreplicated"),
  TrilogClockDisagrees: {
    ...lasting("trilog_clock_offset_seconds", 10, -9, SERVER),
    alsoFires: [{ trilog_clock_offset_seconds: always(-7_200) }],
  },
  TrilogScheduleDoesNotTick: lasting(
    "trilog_schedule_overdue_seconds",
    60,
    59,
    'schedule="n",topic="t"',
  ),
  TrilogClusterIsClosed: { ...lasting("trilog_cluster_closed", 1, 0, ""), hasOtherEvidence: true },
  TrilogBackupIsOverdue: {
    fires: backupAge(always(1_801)),
    labels: "",
    silent: [
      backupAge(always(1_800)),
      backupAge(justNow(1_800, 1_801)),
      { ...backupAge(always(1_801)), ...backupAge(always(5), '{server="s2"}') },
    ],
  },
  TrilogCertificateExpiresSoon: expiresSoon("trilog_tls_certificate_expires_in_seconds"),
  TrilogCaExpiresSoon: expiresSoon("trilog_tls_ca_expires_in_seconds"),
  TrilogCertificateHasExpired: {
    ...threshold("trilog_tls_certificate_expires_in_seconds", 0, 1, SERVER),
    alsoFires: [{ trilog_tls_ca_expires_in_seconds: always(-60) }],
  },
  TrilogCertificateIsRejected: {
    fires: { 'trilog_tls_rejected_certificate{address="a:1"}': always(1) },
    labels: `${SERVER},address="a:1"`,
    silent: [{ trilog_tls_plaintext_allowed: always(0) }],
  },
  TrilogPlaintextIsAllowed: lasting("trilog_tls_plaintext_allowed", 1, 0, SERVER),
  TrilogLogIsCorrupt: {
    fires: { 'trilog_replica_corrupt{group="p/1/0"}': always(1) },
    labels: `${SERVER},group="p/1/0"`,
    silent: [{ trilog_groups: always(1) }],
  },
  TrilogDiskHasDamagedAFile: threshold(
    "trilog_since_mended_damage_seconds",
    86_399,
    86_400,
    SERVER,
  ),
  TrilogLogLinesWereDropped: threshold("trilog_log_since_drop_seconds", 3_599, 3_600, SERVER),
  TrilogServerStartedOnCopy: copyStart("recovered", "suspected"),
  TrilogServerMayRunOnCopy: copyStart("suspected", "recovered"),
  TrilogDiskIsLow: oncePerDisk(lasting("trilog_disk_free_bytes", 2 ** 29, 2 ** 30, SERVER)),
  TrilogDiskIsNearlyFull: oncePerDisk(lasting("trilog_disk_used_ratio", 0.85, 0.84, SERVER)),
  TrilogDiskIsFilling: oncePerDisk(
    threshold("trilog_disk_full_in_seconds", 86_399, 86_400, `${SERVER},topic="t"`),
  ),
  TrilogDiskIsFull: oncePerDisk({
    ...lasting("trilog_disk_full", 1, 0, SERVER),
    alsoFires: [{
      ...SECOND_CORE,
      trilog_disk_full: always(0),
      'trilog_disk_full{server="s2"}': always(1),
    }],
  }),
  TrilogMemoryIsNearlyFull: lasting(
    'trilog_memory_fill_ratio{share="store"}',
    0.85,
    0.84,
    `${SERVER},share="store"`,
  ),
  TrilogMemoryIsFull: lasting(
    'trilog_memory_fill_ratio{share="process"}',
    1,
    0.99,
    `${SERVER},share="process"`,
  ),
  TrilogDiskIsSlow: lasting("trilog_disk_slow", 1, 0, SERVER),
  TrilogServerIsOverloaded: {
    ...lasting("trilog_event_loop_delay_seconds", 0.3, 0.02, SERVER),
    alsoFires: [{
      'trilog_peer_event_loop_delay_seconds{server="s2",peer="s1"}': always(0.3),
      'trilog_peer_event_loop_delay_seconds{server="s3",peer="s1"}': always(0.3),
    }],
  },
  TrilogClustersConflict: lasting("trilog_cluster_conflict", 1, 0, SERVER),
  TrilogSecondServerIsOutOfSync: lasting(
    'trilog_groups_unprotected{cause="out_of_sync"}',
    1,
    0,
    SERVER,
  ),
  TrilogLinkIsBroken: lasting('trilog_link_broken{peer="s2"}', 1, 0, `${SERVER},peer="s2"`),
  TrilogCompactionLacksSpace: lasting(
    "trilog_partition_compaction_missing_bytes",
    1,
    0,
    'topic="t"',
  ),
  TrilogCommitsAreSlow: {
    fires: commits(20),
    labels: SERVER,
    silent: [commits(5)],
    hasOtherEvidence: true,
  },
  TrilogStoreIsNearlyFull: { fires: store(90), labels: "", silent: [store(89)] },
  TrilogConsumersLag: { fires: lags(600, 401), labels: 'group="g"', silent: [lags(600, 400)] },
  TrilogConsumersSkipMessages: threshold("trilog_group_beyond_end", 1, 0, QUEUE),
  TrilogConsumersMissLostMessages: threshold("trilog_group_losses", 1, 0, QUEUE),
  TrilogJobsWait: unlessPaused({
    fires: waiting(300, 1),
    labels: QUEUE,
    silent: [
      waiting(299, 1),
      waiting(300, 0),
      { ...waiting(300, 1), trilog_jobs_unthrottled_seconds: always(299) },
      { ...waiting(300, 1), ...heldBack("records_large") },
      { ...waiting(0, 1), trilog_jobs_oldest_ready_seconds: justNow(299, 300) },
    ],
  }),
  TrilogJobsHaveNoWorker: unlessPaused({
    fires: waiting(60, 0),
    labels: QUEUE,
    silent: [waiting(59, 0), waiting(60, 1), waiting(60, 0, 1), {
      ...waiting(60, 0),
      trilog_jobs_since_request_seconds: always(59),
    }],
  }),
  TrilogJobsHaveNoGroup: lasting("trilog_jobs_without_group_seconds", 60, 59, 'topic="t"'),
  TrilogJobsWaitForATransaction: lasting("trilog_jobs_open_transaction_seconds", 60, 59, QUEUE),
  TrilogDeadLettersLag: {
    fires: { trilog_jobs_dead_letter_lag_seconds: always(60) },
    labels: QUEUE,
    silent: [
      { trilog_jobs_dead_letter_lag_seconds: always(59) },
      {
        trilog_jobs_dead_letter_lag_seconds: always(60),
        trilog_jobs_refused_dead_letters: always(1),
      },
    ],
  },
  TrilogDeadLettersAreRefused: lasting("trilog_jobs_refused_dead_letters", 1, 0, QUEUE),
  TrilogJobsFail: {
    fires: attempts(9, 8),
    labels: QUEUE,
    silent: [attempts(8, 9), attempts(4, 0), {
      ...attempts(9, 8),
      trilog_jobs_recent_suspensions: always(1),
    }],
  },
  TrilogJobsDied: threshold("trilog_jobs_since_death_seconds", 3_599, 3_600, QUEUE),
  TrilogJobsWereLost: threshold("trilog_jobs_since_loss_seconds", 3_599, 3_600, QUEUE),
  TrilogJobsNearRetention: lasting("trilog_jobs_retention_used_ratio", 0.5, 0.49, QUEUE),
  TrilogJobKeyIsStuck: unlessPaused({
    fires: { trilog_jobs_stuck_key_seconds: always(60) },
    labels: QUEUE,
    silent: [
      { trilog_jobs_stuck_key_seconds: always(59) },
      { trilog_jobs_stuck_key_seconds: justNow(59, 60) },
      { trilog_jobs_stuck_key_seconds: always(600), ...waiting(60, 1) },
    ],
  }),
  TrilogJobsMayHang: lasting("trilog_jobs_key_held_seconds", 3_600, 3_599, QUEUE),
  TrilogJobTableIsFull: lasting("trilog_jobs_full_partitions", 1, 0, QUEUE),
  TrilogDeadJobsFillMemory: lasting("trilog_jobs_dead_records_ratio", 0.5, 0.49, 'group="g"'),
  TrilogJobsAreHeldBack: heldBackCase("records_large", "records_full"),
  TrilogJobRecordsAreFull: heldBackCase("records_full", "records_large"),
  TrilogJobsNeedNewerWorker: {
    fires: { trilog_jobs_need_newer_worker: always(1) },
    labels: 'group="g"',
    silent: [{ trilog_jobs_need_newer_worker: justNow(0, 1) }],
  },
  TrilogJobsAreHeld: lasting("trilog_jobs_held", 1, 0, 'group="g", reason="r"'),
  TrilogJobsAreStopped: lasting("trilog_jobs_stopped", 1, 0, 'group="g", reason="r"'),
  TrilogJobsNeedHigherVersion: lasting(
    "trilog_jobs_need_higher_version",
    1,
    0,
    'group="g", needed_version="2"',
  ),
  TrilogOutboxIsFull: heldBackCase("outbox_full", "records_full"),
  TrilogOutboxCannotSend: lasting("trilog_jobs_outbox_failing_seconds", 60, 59, RECEIVER),
  TrilogJobMessagesWereDropped: threshold(
    "trilog_jobs_since_dropped_message_seconds",
    3_599,
    3_600,
    RECEIVER,
  ),
  TrilogJobHistoryIsStalled: lasting(
    "trilog_jobs_history_failing_seconds",
    60,
    59,
    'group="g",topic="t"',
  ),
  TrilogJobHistoryHasAGap: threshold(
    "trilog_jobs_history_since_gap_seconds",
    3_599,
    3_600,
    'group="g"',
  ),
  TrilogJobResultsAreEvicted: threshold(
    "trilog_jobs_since_eviction_seconds",
    3_599,
    3_600,
    'group="g"',
  ),
};
