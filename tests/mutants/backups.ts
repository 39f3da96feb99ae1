/**
 * These mutants affect backups and restores. The cut is the set of end offsets that a backup copies
 * up to, and a pin keeps compaction from removing messages that a backup needs.
 */

import type { Mutant } from "./mutant.ts";

const CUT = "tests/cli/backup/cut_slow_test.ts";
const ROUTINE = "tests/cli/backup/routine_test.ts";
const ORDER = "tests/cli/backup/reading_order_slow_test.ts";
const MERGER = "tests/cli/backup/merger_test.ts";
const DIRECT = "tests/cli/backup/direct_restore_test.ts";
const DAMAGE = "tests/cli/backup/damage_test.ts";
const RESTORE = "tests/cli/backup/restore_slow_test.ts";

export const backupMutants: readonly Mutant[] = [
  {
    name: "merge-hides-damage",
    file: "lib/cli/backup/batch_merger.ts",
    find: "requireIntact(bytes, header, STANDARD_LIMITS);",
    put: "",
    breaks: "A damaged message gets a valid checksum in the backup.",
    killers: [MERGER],
    filter: "a damaged batch",
  },
  {
    name: "merge-covers-gap",
    file: "lib/cli/backup/batch_merger.ts",
    find: "baseOffset === this.to &&",
    put: "baseOffset >= this.to &&",
    breaks: "After a restore, consumers are not told of messages that were lost.",
    killers: [MERGER],
    filter: "the same records",
  },
  {
    name: "resumed-restore-skips-merged-batch",
    file: "lib/cli/backup/restore_batches.ts",
    find: "clipBatch(batch, after) ?? []",
    put: "[batch]",
    breaks: "A restore that resumes within a merged batch does not store the rest of it.",
    killers: [DIRECT],
    filter: "resumes within a batch",
  },
  {
    name: "stream-without-part-stays-resumable",
    file: "lib/cli/backup/restore_stream.ts",
    find: "if (isInconsistent) throw",
    put: "if (false) throw",
    breaks: "A resumed restore skips the batches that an earlier stream lacked.",
    killers: [DIRECT],
    filter: "lacks a part",
  },
  {
    name: "stream-opens-emptied-topic",
    file: "lib/cli/backup/restore_resumable.ts",
    find: "await this.requireSentBatches();",
    put: "",
    breaks: "A restore opens a topic whose batches another command has deleted.",
    killers: [DIRECT],
    filter: "have lost their batches",
  },
  {
    name: "stream-keeps-expired-messages",
    file: "lib/broker/recovery/partition_backups.ts",
    find: "if (startOffset > partition.startOffset) {",
    put: "if (false) {",
    breaks: "A restore with --direct brings back expired messages, with a gap behind them.",
    killers: [DIRECT],
    filter: "expired during the backup",
  },
  {
    name: "backup-counts-expired-messages",
    file: "lib/cli/backup/restore_summary.ts",
    find: "counts.messagesFrom(start)",
    put: "counts.messagesFrom(0)",
    breaks: "A backup that retention overtakes reports messages that no restore gives.",
    killers: [DAMAGE],
    filter: "retention overtakes",
  },
  {
    name: "omitted-partition-asked-under-lease",
    file: "lib/cli/backup/backup_cut.ts",
    find: "if (this.unavailable.has(topicPartition.raftGroupId)) return UNKNOWN_CUT;",
    put: "",
    breaks: "Every backup delays commits while it waits for a damaged topic that it omits.",
    killers: [DAMAGE],
    filter: "a damaged topic",
  },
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
    name: "commit-ignores-backup",
    file: "lib/coordinator/transactions/commit_barrier.ts",
    find: "this.leases.whenResumed(() => this.track(commit))",
    put: "this.track(commit)",
    breaks:
      "A transaction commits between the cuts of two partitions, so the backup contains half " +
      "of it.",
    killers: [CUT],
    filter: "a commit waits for the cut",
  },
  {
    name: "begun-backup-counts-as-stored",
    file: "lib/manager/metadata/backup_routine.ts",
    find: "begunAtMs: dateMs };",
    put: "begunAtMs: dateMs, storedAtMs: dateMs };",
    breaks: "Nothing reports backups that begin, but never reach their repository.",
    killers: [ROUTINE],
  },
  {
    name: "restore-reuses-addresses",
    file: "lib/cli/backup/restore_plan.ts",
    find: "protocol.movedToRange(end, range)",
    put: "end",
    breaks: "After a restore, a stored address reads, signals or cancels another job.",
    killers: ["tests/cli/backup/running_application_test.ts"],
    filter: "a stored address",
  },
  {
    name: "cut-before-commits-arrive",
    file: "lib/coordinator/transactions/commit_barrier.ts",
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
    file: "lib/broker/recovery/backup_pins.ts",
    find: "return backups.isPinned;",
    put: "return false;",
    breaks: "A key that is overwritten during the copy is missing from the backup.",
    killers: [CUT],
    filter: "overwritten during the copy",
  },
  {
    name: "expired-pin-unnoticed",
    file: "lib/broker/recovery/partition_backups.ts",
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
    name: "restored-topic-open-early",
    file: "lib/broker/served_partition.ts",
    find: "if (!this.isRestoring()) return;",
    put: "return;",
    breaks: "Clients read and write a topic that is only half restored.",
    killers: [RESTORE],
    filter: "closed to clients",
  },
  {
    name: "retention-during-restore",
    file: "lib/broker/maintenance.ts",
    find: " || assigned.isRestoring",
    put: "",
    breaks: "Retention deletes the first messages before the restore has finished.",
    killers: [RESTORE],
    filter: "closed to clients",
  },
  {
    name: "pinned-poll-waits-a-whole-interval",
    file: "lib/broker/produce/held_ids.ts",
    find: "(last.wasPinned && !isPinned(partition))",
    put: "false",
    breaks: "Backups every minute hold the ids of finished jobs for ever.",
    killers: ["tests/coordinator/workflows/held_ids_slow_test.ts"],
    filter: "of each minute",
  },
];
