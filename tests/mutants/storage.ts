/**
 * These mutants affect the storage engine's durability, its detection of corruption, and the
 * identity of a data directory.
 */

import type { Mutant } from "./mutant.ts";

const CRASH = "tests/consensus/storage/crash_test.ts";
const ROT = "tests/consensus/storage/corruption_test.ts";
const FAULTS = "tests/consensus/storage/disk_fault_test.ts";
const LOG = "tests/consensus/storage/segment_log_test.ts";
const CRASHPOINTS = "tests/crashpoints/crashpoints_test.ts";
const IDENTITY = "tests/consensus/storage/identity_test.ts";

export const storageMutants: readonly Mutant[] = [
  {
    name: "background-sync-skipped",
    file: "lib/consensus/storage/segment_log.ts",
    find: "    await active.segment.file.sync();\n",
    put: "",
    breaks: "A background sync reports unsynced data as durable.",
    killers: [FAULTS],
  },
  {
    name: "foreground-sync-skipped",
    file: "lib/consensus/storage/segment_log.ts",
    find: "    this.orPoison(() => active.segment.file.syncNow());\n" +
      "    active.synced = active.segmentFile.bytes;",
    put: "    active.synced = active.segmentFile.bytes;",
    breaks: "A foreground sync reports unsynced data as durable.",
    killers: [CRASH, "tests/consensus/storage/random_test.ts"],
  },
  {
    name: "vote-not-in-the-log",
    file: "lib/consensus/storage/segment.ts",
    find: "writer.add(RecordKind.hardState, voted, state.commit, state.term, 0, vote);",
    put: "writer.add(RecordKind.hardState, 0, state.commit, state.term, 0, EMPTY_BYTES);",
    breaks: "A restart forgets the vote.",
    killers: [LOG, "tests/consensus/storage/conformance_test.ts"],
  },
  {
    name: "new-segment-forgets-the-vote",
    file: "lib/consensus/storage/segment_log.ts",
    find: "hardState: reset?.hardState ?? this.hardState,",
    put: "hardState: { ...(reset?.hardState ?? this.hardState), vote: null },",
    breaks: "The vote is lost when a segment ends.",
    killers: [LOG, "tests/consensus/storage/conformance_test.ts"],
  },
  {
    name: "torn-record-accepted",
    file: "lib/consensus/storage/record.ts",
    find:
      "if (view.getUint32(at, true) !== checksum(this.window, at, end, this.seed, position)) {\n      return null;\n    }",
    put: "",
    breaks: "Records are accepted without verifying their checksums.",
    killers: [ROT, CRASH],
  },
  {
    name: "synced-position-claims-too-much",
    file: "lib/consensus/storage/segment_log.ts",
    find: "writer.start(segment.seed, segmentFile.bytes, synced);",
    put: "writer.start(segment.seed, segmentFile.bytes, segmentFile.bytes);",
    breaks: "Records mark unsynced data as synced, so an unsynced tail is mistaken for corruption.",
    killers: [CRASH],
  },
  {
    name: "rot-below-synced-position-cut",
    file: "lib/consensus/storage/recovery_plan.ts",
    find: "if (offset < syncedBoundary()) {",
    put: "if (offset < (closed?.bytes ?? 0)) {",
    breaks: "Corrupt acknowledged entries are truncated like a torn tail.",
    killers: [ROT],
  },
  {
    name: "synced-mark-ignored",
    file: "lib/consensus/storage/recovery_plan.ts",
    find: "this.mark?.segment === number ? this.mark.bytes : 0",
    put: "0",
    breaks: "Corruption in the last page of an idle log is mistaken for an unsynced tail.",
    killers: [ROT],
  },
  {
    name: "missing-newest-segment-accepted",
    file: "lib/consensus/storage/recovery_plan.ts",
    find: "this.check(() => checkNewest(this.logDir.directory, header.number, this.mark, " +
      "this.names));",
    put: "",
    breaks: "A deleted or empty newest segment goes unnoticed.",
    killers: [ROT],
  },
  {
    name: "missing-entries-accepted",
    file: "lib/consensus/storage/recovery_plan.ts",
    find: "if (plan !== null) this.checkBase(plan);",
    put: "",
    breaks: "A log whose oldest segments are missing is opened as if it were intact.",
    killers: [ROT],
  },
  {
    name: "unsynced-tail-counts-as-it-is",
    file: "lib/consensus/storage/recovery_plan.ts",
    find: "if (tail.some(({ kind }) => kind !== RecordKind.marker)) {",
    put: "if (tail.length < 0) {",
    breaks: "Entries after the synced position are trusted although they may not be on disk.",
    killers: [CRASH, FAULTS],
  },
  {
    name: "segment-named-before-its-sync",
    file: "lib/consensus/storage/file_format.ts",
    find: "    file.syncNow();\n    disk.rename(temporary, path);",
    put: "    disk.rename(temporary, path);",
    breaks: "A segment gets its name before its header is durable.",
    killers: [CRASH],
  },
  {
    name: "segment-name-not-synced",
    file: "lib/consensus/storage/segment.ts",
    find: "() => disk.syncDirectory(directory)",
    put: "() => {}",
    breaks: "A power loss undoes the rename of a segment that holds acknowledged entries.",
    killers: [CRASH],
  },
  {
    name: "roll-without-a-durable-name",
    file: "lib/consensus/storage/segment.ts",
    find:
      '    throw new TrilogError("disk_failed", `Cannot begin ${path}: ${cause.message}`, { cause });',
    put: "    throw cause;",
    breaks: "Votes and entries are lost after a new segment's name could not be synced.",
    killers: ["tests/consensus/storage/pooled_disk_test.ts", CRASHPOINTS],
  },
  {
    name: "segment-closed-unsynced",
    file: "lib/consensus/storage/segment_log.ts",
    find: "    this.orPoison(() => segment.file.syncNow());\n" +
      "    this.active.synced = segmentFile.bytes;\n",
    put: "",
    breaks: "A segment's successor gets its name before the segment is durable.",
    killers: [CRASH],
  },
  {
    name: "snapshot-not-synced",
    file: "lib/consensus/storage/snapshot_format.ts",
    find: "    this.guard(() => this.file.syncNow());\n",
    put: "",
    breaks: "A snapshot gets its name before it is durable.",
    killers: [CRASH],
  },
  {
    name: "snapshot-name-not-synced",
    file: "lib/consensus/storage/snapshot_files.ts",
    find: "      disk.syncDirectory(directory);\n",
    put: "",
    breaks: "The log is trimmed to a snapshot whose rename a power loss can undo.",
    killers: [CRASH],
  },
  {
    name: "snapshot-not-read-back",
    file: "lib/consensus/storage/snapshot_format.ts",
    find:
      "this.readBack ??= new SnapshotFileReader(this.file, this.path, this.seed, this.meta.last);\n",
    put: 'this.state = "checked";\n      if (this.size >= 0) return true;\n',
    breaks: "A checkpoint that does not read back as written replaces a good one.",
    killers: [
      "tests/consensus/storage/disk_fault_test.ts",
      "tests/consensus/multiraft/checkpoints_test.ts",
    ],
  },
  {
    name: "failed-sync-forgotten",
    file: "lib/consensus/storage/group_commit.ts",
    find: "    if (this.failure !== null) throw this.failure;\n",
    put: "",
    breaks: "After a failed fsync the next one reports success for data that is gone.",
    killers: [FAULTS],
  },
  {
    name: "no-reserve-for-votes",
    file: "lib/consensus/storage/segment_log.ts",
    find: "this.orPoison(() => this.reserve.use(write, mayUseReserve));",
    put: "this.orPoison(() => write());",
    breaks: "A full disk keeps term and vote from being stored.",
    killers: [FAULTS, LOG],
  },
  {
    name: "foreign-replica-accepted",
    file: "lib/consensus/storage/segment.ts",
    find: "if (replica !== undefined && header.replica !== null && header.replica !== replica) {",
    put: "if (replica === null) {",
    breaks: "A replica opens the files of another replica of the group as its own.",
    killers: [LOG],
  },
  {
    name: "start-not-counted",
    file: "lib/consensus/storage/identity.ts",
    find: "const startCounter = identity.startCounter + 1;",
    put: "const { startCounter } = identity;",
    breaks: "A directory that was rolled back to an older state is not detected.",
    killers: [IDENTITY],
  },
  {
    name: "missing-group-not-missed",
    file: "lib/consensus/storage/groups.ts",
    find: 'if (found === undefined) return lost("the directory is missing");',
    put: "if (found === undefined) return null;",
    breaks: "A group whose directory is missing is not reported as lost.",
    killers: ["tests/queue/broker/hosting_crash_test.ts"],
  },
  {
    name: "foreign-group-accepted",
    file: "lib/consensus/storage/groups.ts",
    find: "const foreign = identity.replica !== undefined && identity.replica !== replicaId;",
    put: "const foreign = identity.replica === null;",
    breaks: "A group directory that was copied from another node is accepted.",
    killers: [IDENTITY],
  },
  {
    name: "mended-entries-of-another-term",
    file: "lib/consensus/multiraft/repair.ts",
    find: "index > damage.last || term !== this.store.termAt(index)",
    put: "index > damage.last",
    breaks: "Corrupt entries are replaced by entries of another term.",
    killers: ["tests/consensus/multiraft/repair_test.ts"],
  },
  {
    name: "names-not-synced-at-opening",
    file: "lib/consensus/storage/recovery.ts",
    find: "    if (plan.hasUnsyncedNames) disk.syncDirectory(directory);\n",
    put: "",
    breaks: "Entries are acknowledged in a segment whose directory entry is not durable.",
    killers: [FAULTS, CRASHPOINTS],
  },
  {
    name: "notes-not-synced-at-opening",
    file: "lib/queue/broker/hosting.ts",
    find: "if (isQuarantined) disk.syncDirectory(directory);",
    put: "",
    breaks: "A quarantined replica rejoins its group after a kill and a power loss.",
    killers: ["tests/queue/broker/hosting_crash_test.ts"],
  },
  {
    name: "fencing-not-finished",
    file: "lib/consensus/storage/identity.ts",
    find: "  finishSetAside(disk);\n",
    put: "",
    breaks: "After a crash in the middle of setting a directory aside, the server can no longer " +
      "start.",
    killers: [IDENTITY],
  },
  {
    name: "repair-without-an-index-file",
    file: "lib/consensus/storage/segment_repair.ts",
    find: "const step = copy.next();",
    put: "writeIndex(new Uint8Array(0));\nconst step = copy.next();",
    breaks: "After a crash during the repair of a segment its log does not open any more.",
    killers: ["tests/consensus/storage/segment_repair_test.ts"],
    filter: "a crash anywhere in a repair",
  },
  {
    name: "repair-drops-what-a-crash-brings-back",
    file: "lib/consensus/storage/segment_log.ts",
    find: "must be durable first.\n    this.syncNow();",
    put: "must be durable first.",
    breaks: "A repair omits entries whose replacements are not durable, so a crash loses both.",
    killers: ["tests/consensus/storage/segment_repair_test.ts"],
  },
];
