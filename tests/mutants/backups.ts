/**
 * These mutants affect backups and restores. The cut is the set of end offsets that a backup copies
 * up to, and a pin keeps compaction from removing messages that a backup needs.
 */

import type { Mutant } from "./mutant.ts";

const CUT = "tests/cli/backup/cut_slow_test.ts";
const DELAYS = "tests/cli/backup/delays_test.ts";
const ROUTINE = "tests/cli/backup/routine_test.ts";
const RUNNING = "tests/cli/backup/running_application_test.ts";
const ORDER = "tests/cli/backup/reading_order_slow_test.ts";
const RESTORE = "tests/cli/backup/restore_slow_test.ts";

export const backupMutants: readonly Mutant[] = [
  {
    name: "stalled-restore-rewinds-offsets",
    file: "lib/cli/backup/restore_resumable.ts",
    find: '["positions", "schedule"]',
    put: '["schedule"]',
    breaks: "A second run of a finished restore overwrites the offsets that groups have committed.",
    killers: ["tests/cli/backup/omissions_test.ts"],
    filter: "a stalled run",
  },
  {
    name: "restore-compares-settings-by-identity",
    file: "lib/cli/backup/restore_resumable.ts",
    find: "!isDeepStrictEqual(current[name], saved[name])",
    put: "current[name] !== saved[name]",
    breaks: "A restore into an empty cluster warns that a queue's history has other settings.",
    killers: ["tests/cli/backup/omissions_test.ts"],
    filter: "no setting that is an object",
  },
  {
    name: "commit-ignores-backup",
    file: "lib/queue/coordinator/transactions/commit_barrier.ts",
    find: "this.leases.whenResumed(() => this.track(commit))",
    put: "this.track(commit)",
    breaks:
      "A transaction commits between the cuts of two partitions, so the backup contains half " +
      "of it.",
    killers: [CUT],
    filter: "a commit waits for the cut",
  },
  {
    name: "next-lease-delays-again",
    file: "lib/queue/coordinator/backup_leases.ts",
    find: "proceed: () => resolve(Promise.try(run))",
    put: "proceed: () => resolve(Promise.resolve().then(() => this.whenResumed(run)))",
    breaks: "Leases that follow each other without a gap delay a commit for as long as they last.",
    killers: [DELAYS],
    filter: "without a gap",
  },
  {
    name: "begun-backup-counts-as-stored",
    file: "lib/queue/metadata/backup_routine.ts",
    find: "begunAtMs: dateMs };",
    put: "begunAtMs: dateMs, storedAtMs: dateMs };",
    breaks: "Nothing reports backups that begin, but never reach their repository.",
    killers: [ROUTINE],
  },
  {
    name: "restore-forgets-routine",
    file: "lib/cli/backup/restore_plan.ts",
    find: "everyMs ? { everyMs, takenAtMs, clusterId } : null",
    put: "null",
    breaks: "A restored cluster refuses its routine backups, and does not report that.",
    killers: [ROUTINE],
  },
  {
    name: "client-follows-any-restore",
    file: "lib/queue/client/connection/succession.ts",
    find: "origin.restoredFrom !== clusterId()",
    put: "origin.restoredFrom === null",
    breaks: "An application continues with the restored backup of another cluster.",
    killers: [RUNNING],
    filter: "follows neither",
  },
  {
    name: "lost-job-takes-reused-address",
    file: "lib/queue/client/jobs/restored_jobs.ts",
    find: " || offset >= saved.endOffset",
    put: "",
    breaks: "After a restore, the handle of a lost job gets the result of another job.",
    killers: [RUNNING],
    filter: "a worker, a waiter",
  },
  {
    name: "lost-job-takes-earlier-topic",
    file: "lib/queue/client/jobs/restored_jobs.ts",
    find: " || !isSameTopic",
    put: "",
    breaks: "After a restore, a handle names a job of an earlier topic with the same name.",
    killers: [RUNNING],
    filter: "earlier topic",
  },
  {
    name: "reader-keeps-lost-offset",
    file: "lib/queue/client/client.ts",
    find: "new PartitionReader(this.pinned, ",
    put: "new PartitionReader(this, ",
    breaks: "After a restore, a reader continues at an offset of the lost cluster.",
    killers: [RUNNING],
    filter: "idle client",
  },
  {
    name: "reused-address-cancelled",
    file: "lib/queue/client/queues/base_queue.ts",
    find: 'typeof jobs === "string" ? pinnedOf(this.client) : this.client',
    put: "this.client",
    breaks: "A cancellation that meets a restore cancels the job that has reused the address.",
    killers: [RUNNING],
    filter: "idle client",
  },
  {
    name: "restore-forgets-unrecorded-results",
    file: "lib/cli/backup/backup_results.ts",
    find: "yield* pagesOf(from, to, untilMs);",
    put: "yield* pagesOf(from, to, null);",
    breaks: "After a restore, a search silently omits the jobs from before the history began.",
    killers: ["tests/queue/history/copying_test.ts"],
    filter: "before the history began",
  },
  {
    name: "cut-before-commits-arrive",
    file: "lib/queue/coordinator/transactions/commit_barrier.ts",
    find: "this.isDelivered(id, ended!.decision.index)",
    put: "true",
    breaks: "A committed transaction is still open in one partition at the cut.",
    killers: [CUT],
    filter: "a decided commit",
  },
  {
    name: "cut-without-lease",
    file: "lib/cli/backup/backup_cut.ts",
    find: "lease === leasesAtRelease[at]",
    put: "true",
    breaks: "A cut is accepted although commits resumed while it was taken.",
    killers: [CUT],
    filter: "the cut is retaken",
  },
  {
    name: "backup-copies-open-transaction",
    file: "lib/cli/backup/backup_cut.ts",
    find: "return wasOpen ?",
    put: "return false ?",
    breaks: "A restore shows messages of a transaction that was not committed at the cut.",
    killers: [CUT],
    filter: "behind an open transaction",
  },
  {
    name: "compaction-ignores-pin",
    file: "lib/queue/broker/recovery/backup_pins.ts",
    find: "return backups.isPinned;",
    put: "return false;",
    breaks: "A key that is overwritten during the copy is missing from the backup.",
    killers: [CUT],
    filter: "overwritten during the copy",
  },
  {
    name: "expired-pin-unnoticed",
    file: "lib/queue/broker/recovery/partition_backups.ts",
    find: "this.needsPin(partition) && !machine.backups.hasPin(backupId)",
    put: "false",
    breaks: "A backup succeeds although compaction has removed messages that it needed.",
    killers: [CUT],
    filter: "a pin expires",
  },
  {
    name: "store-read-before-offsets",
    file: "lib/cli/backup/backup_cut.ts",
    find: "const currentMetadata = await this.readMetadata();",
    put: "committed.splice(0, Infinity, ...await this.readCommittedOffsets(remainingMs));\n" +
      "    const currentMetadata = await this.readMetadata();",
    breaks: "A backup shows an offset as committed, but lacks a key that was written before.",
    killers: [ORDER],
    filter: "seed 1",
  },
  {
    name: "lost-view-replaced-alone",
    file: "lib/cli/backup/backup.ts",
    find: "writer.truncate(start);",
    put: "writer.truncate(start);\n" +
      "const { store } = await consistentBackup.read();\n" +
      "writeHeader(context, source.metadata, header);\n" +
      "if (await writeStore(context, store, formatLevel)) return source;",
    breaks: "After a failover of the store, a backup has keys that refer to missing messages.",
    killers: [ORDER],
    filter: "seed 2",
  },
  {
    name: "late-pin-accepted",
    file: "lib/cli/backup/backup_cut.ts",
    find: "|| startOffset === 0) continue;",
    put: "|| true) continue;",
    breaks: "A backup has neither a job of a new topic nor the key that the job wrote.",
    killers: [ORDER],
    filter: "created during the cut",
  },
  {
    name: "restored-topic-open-early",
    file: "lib/queue/broker/served_partition.ts",
    find: "if (!this.isRestoring()) return;",
    put: "return;",
    breaks: "Clients read and write a topic that is only half restored.",
    killers: [RESTORE],
    filter: "closed to clients",
  },
  {
    name: "retention-during-restore",
    file: "lib/queue/broker/broker.ts",
    find: " || assigned.isRestoring",
    put: "",
    breaks: "Retention deletes the first messages before the restore has finished.",
    killers: [RESTORE],
    filter: "closed to clients",
  },
];
