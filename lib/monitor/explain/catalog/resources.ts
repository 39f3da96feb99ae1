/** PURE. This module defines the findings about resources that run out, such as disk space. */

import { limits } from "../../../base/limits.ts";
import type { AlertRule, FindingDefinitions } from "../../../consensus/diagnosis/definition.ts";

const LOW_DISK_GIB = 1;
const NEARLY_FULL_DISK_RATIO = limits.nearlyFullDiskRatio;
const FILLING_DISK_HOURS = 24;
const FULL_DISK_MIB = 16;
const NEARLY_FULL_STORE_RATIO = 0.9;
const NEARLY_FULL_MEMORY_RATIO = 0.85;
const RECENT_DROP_SECONDS = 3_600;
const RECENT_DAMAGE_SECONDS = 86_400;

/** The other brokers of a shared disk report the same figures as the first, and raise no alerts. */
const UNLESS_SHARED = "unless on (job, server) trilog_disk_shared_info";

const LOW_DISK_ALERT: AlertRule = {
  name: "TrilogDiskIsLow",
  expression: [
    `min by (job, server) (trilog_disk_free_bytes) < ${LOW_DISK_GIB} * 2 ^ 30`,
    UNLESS_SHARED,
  ],
  duration: "5m",
  severity: "critical",
  summary: "Server {{ $labels.server }} has {{ $value | humanize1024 }}B of free disk space",
  description: `A server has less than ${LOW_DISK_GIB} GiB of free disk space, and refuses ` +
    "writes when it has none. Free some space, or run `trilog explain` to see what fills it.",
};

const FULL_STORE_ALERT: AlertRule = {
  name: "TrilogStoreIsNearlyFull",
  expression: [
    `max by (job) (trilog_store_bytes / trilog_store_limit_bytes) >= ${NEARLY_FULL_STORE_RATIO}`,
  ],
  duration: "5m",
  severity: "warning",
  summary: "The key-value store of {{ $labels.job }} is nearly full",
  description: `The key-value store has reached ${100 * NEARLY_FULL_STORE_RATIO} % of its ` +
    "limit, at which it refuses new keys and locks. Delete keys, or give them a time to live.",
};

export const RESOURCE_FINDINGS = {
  disk_filling: {
    level: "warning",
    meaning:
      `At its present growth, a broker's disk will be full within ${FILLING_DISK_HOURS} hours.`,
    threshold: FILLING_DISK_HOURS * 3_600,
    alert: {
      name: "TrilogDiskIsFilling",
      expression: [
        `min by (job, server, topic) (trilog_disk_full_in_seconds) < ${FILLING_DISK_HOURS} * 3600`,
        UNLESS_SHARED,
      ],
      // The metric already ignores bursts, and a change of its topic would restart a duration.
      duration: null,
      severity: "warning",
      summary: "The disk of {{ $labels.server }} will be full in {{ $value | humanizeDuration }}" +
        " (topic: {{ $labels.topic }})",
      description:
        `At its present growth, a disk will be full within ${FILLING_DISK_HOURS} hours. ` +
        "Add space, or run `trilog explain` to see what fills it.",
    },
  },
  disk_margin_missing: {
    level: "warning",
    meaning: "A broker has had too little free space to begin keeping a margin for jobs and keys.",
  },
  disk_nearly_full: {
    level: "warning",
    meaning: `The brokers of a disk use ${
      100 * NEARLY_FULL_DISK_RATIO
    } % of the space that is available to them.`,
    threshold: NEARLY_FULL_DISK_RATIO,
    alert: {
      name: "TrilogDiskIsNearlyFull",
      expression: [
        `max by (job, server) (trilog_disk_used_ratio) >= ${NEARLY_FULL_DISK_RATIO}`,
        UNLESS_SHARED,
      ],
      duration: "5m",
      severity: "warning",
      summary: "The disk of {{ $labels.server }} is nearly full",
      description:
        `The brokers of a disk use ${100 * NEARLY_FULL_DISK_RATIO} % of the space that is ` +
        "available to them. Add space, or run `trilog explain` to see what fills it.",
    },
  },
  disk_low: {
    level: "suspect",
    meaning: `A server has less than ${LOW_DISK_GIB} GiB of free disk space.`,
    threshold: LOW_DISK_GIB * 2 ** 30,
    alert: LOW_DISK_ALERT,
  },
  disk_full: {
    level: "trouble",
    meaning: `A server has less than ${FULL_DISK_MIB} MiB of free disk space.`,
    threshold: FULL_DISK_MIB * 2 ** 20,
    alert: LOW_DISK_ALERT,
  },
  disk_refuses_data: {
    level: "trouble",
    meaning: "A broker has no space for new messages, and keeps the rest for jobs or for cleanup.",
    alert: {
      name: "TrilogDiskIsFull",
      expression: [
        "max by (job, server) (",
        `  (trilog_disk_full == 1 ${UNLESS_SHARED})`,
        "  or label_replace(",
        "    label_replace(",
        "      trilog_disk_shared_info and on (job, server) trilog_disk_full == 1,",
        '      "core", "$1", "server", "(.+)"',
        "    ),",
        '    "server", "$1", "first_broker", "(.+)"',
        "  )",
        ")",
      ],
      duration: "1m",
      severity: "critical",
      summary: "Server {{ $labels.server }} has no space for new messages",
      description:
        "A broker refuses some or all new messages because its disk is full. Free some " +
        "space, or run `trilog explain` to see what has filled it.",
    },
  },
  disk_slow: {
    level: "suspect",
    meaning:
      `A disk has spent a fifth of 30 seconds in syncs that took over ${limits.slowSyncMs} ms.`,
    alert: {
      name: "TrilogDiskIsSlow",
      expression: ["max by (job, server) (trilog_disk_slow) == 1"],
      duration: "5m",
      severity: "warning",
      summary: "The disk of {{ $labels.server }} is slow",
      description:
        `The syncs of a server's disk often take over ${limits.slowSyncMs} ms, so other ` +
        "servers do its work as a leader. Check the disk, its throughput limit, and what else " +
        "writes to it.",
    },
  },
  server_overloaded: {
    level: "suspect",
    meaning:
      `A server is short of CPU time: its event loop is over ${limits.overloadedLoopMs} ms late.`,
    alert: {
      name: "TrilogServerIsOverloaded",
      expression: [
        "max by (job, server) (trilog_event_loop_delay_seconds or",
        "label_replace(max without (server) (trilog_peer_event_loop_delay_seconds),",
        `"server", "$1", "peer", "(.*)")) > ${limits.overloadedLoopMs / 1_000}`,
      ],
      duration: "5m",
      severity: "warning",
      summary: "Server {{ $labels.server }} is short of CPU time",
      description: "A server answers slowly, and may refuse new messages. Raise its CPU limit, " +
        "stop other programs on its machine, or send less. A restart does not help.",
    },
  },
  memory_nearly_full: {
    level: "warning",
    meaning: `A broker has reached ${
      100 * NEARLY_FULL_MEMORY_RATIO
    } % of the memory at which it refuses new work.`,
    threshold: NEARLY_FULL_MEMORY_RATIO,
    alert: {
      name: "TrilogMemoryIsNearlyFull",
      expression: [
        `max by (job, server, share) (trilog_memory_fill_ratio) >= ${NEARLY_FULL_MEMORY_RATIO}`,
      ],
      duration: "5m",
      severity: "warning",
      summary: "The memory of {{ $labels.server }} is nearly full",
      description: `A broker has reached ${100 * NEARLY_FULL_MEMORY_RATIO} % of the memory at ` +
        "which it refuses new work. Give it more memory, or run `trilog explain`.",
    },
  },
  memory_full: {
    level: "trouble",
    meaning: "A broker has no memory for new messages, job ids or keys.",
    threshold: 1,
    alert: {
      name: "TrilogMemoryIsFull",
      expression: ["max by (job, server, share) (trilog_memory_fill_ratio) >= 1"],
      duration: "1m",
      severity: "critical",
      summary: "Server {{ $labels.server }} has no memory for new work",
      description: "New messages, job ids or keys are refused because a broker's memory is full. " +
        "Give it more memory, or run `trilog explain`.",
    },
  },
  compaction_lacks_space: {
    level: "warning",
    meaning: "Compaction cannot free space, because the messages that it must copy do not fit.",
    alert: {
      name: "TrilogCompactionLacksSpace",
      expression: ["max by (job, topic) (trilog_partition_compaction_missing_bytes) > 0"],
      duration: "5m",
      severity: "warning",
      summary: "Compaction of {{ $labels.topic }} lacks {{ $value | humanize1024 }}B of disk space",
      description: "Compaction cannot free space, because the messages that it must copy do not " +
        "fit. Free some space on the servers that store the topic.",
    },
  },
  store_nearly_full: {
    level: "suspect",
    meaning: `The key-value store has reached ${100 * NEARLY_FULL_STORE_RATIO} % of its limit.`,
    threshold: NEARLY_FULL_STORE_RATIO,
    alert: FULL_STORE_ALERT,
  },
  store_full: {
    level: "trouble",
    meaning: "The key-value store has no room for a key and a value of the largest size.",
    alert: FULL_STORE_ALERT,
  },
  log_corrupt: {
    level: "suspect",
    meaning: "The background scan has found corrupt entries that no other replica can repair.",
    alert: {
      name: "TrilogLogIsCorrupt",
      expression: ["max by (job, server, group) (trilog_replica_corrupt) == 1"],
      duration: null,
      severity: "critical",
      summary: "Server {{ $labels.server }} has a corrupt log",
      description: "The only replica of a log has corrupt entries. A partition stops when a " +
        "client reads them. Run `trilog explain`, and check the disk.",
    },
  },
  damage_mended: {
    level: "warning",
    meaning:
      "A server has found a damaged file within the last day, and has mended it without loss.",
    threshold: RECENT_DAMAGE_SECONDS,
    alert: {
      name: "TrilogDiskHasDamagedAFile",
      expression: [
        `min by (job, server) (trilog_since_mended_damage_seconds) < ${RECENT_DAMAGE_SECONDS}`,
      ],
      duration: null,
      severity: "warning",
      summary: "Server {{ $labels.server }} has mended a damaged file",
      description: "A server has found a damaged file, and has mended it without loss. The next " +
        "damage may lose data. Check the disk, and make sure that you have a recent backup.",
    },
  },
  log_lines_dropped: {
    level: "warning",
    meaning: "A server has dropped log lines within the last hour.",
    threshold: RECENT_DROP_SECONDS,
    alert: {
      name: "TrilogLogLinesWereDropped",
      expression: [`min by (job, server) (trilog_log_since_drop_seconds) < ${RECENT_DROP_SECONDS}`],
      duration: null,
      severity: "warning",
      summary: "Server {{ $labels.server }} has dropped log lines",
      description: "A server has dropped log lines within the last hour, because its stderr did " +
        "not accept them. Check the program that reads the log, or the log's disk.",
    },
  },
} as const satisfies FindingDefinitions;
