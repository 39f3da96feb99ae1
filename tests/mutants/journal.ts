/** These mutants affect the journal's durability, the reuse of its files, and its replay. */

import type { Mutant } from "./mutant.ts";

const CRASH = "tests/consensus/storage/journal_crash_test.ts";
const DISK = "tests/consensus/storage/journaled_disk_test.ts";

export const journalMutants: readonly Mutant[] = [
  {
    name: "journal-not-replayed",
    file: "lib/consensus/storage/journal/journal_replay.ts",
    find: "    part: (part) => {\n",
    put: "    part: (part) => {\n      if (part.length > 0) return;\n",
    breaks: "A restart loses data that was durable only in the journal.",
    killers: [DISK, CRASH],
  },
  {
    name: "journal-file-without-a-durable-name",
    file: "lib/consensus/storage/journal/journal_ring.ts",
    find: "      syncDirectoryChain(this.disk, JOURNAL_DIRECTORY);\n",
    put: "      if (!exists) syncDirectoryChain(this.disk, JOURNAL_DIRECTORY);\n",
    breaks: "A power failure loses a journal file and the data that was durable in it.",
    killers: [DISK, "tests/crashpoints/crashpoints_test.ts"],
  },
  {
    name: "journal-recycled-too-early",
    file: "lib/consensus/storage/journal/journaled_disk.ts",
    find: "    if (lap <= this.freeLap) return true;\n",
    put: "    if (lap < Infinity) return true;\n",
    breaks: "The journal overwrites bytes that no segment has synced yet.",
    killers: [CRASH],
    seeds: [{ system: "queue", first: 1, count: 100 }],
  },
  {
    name: "journal-replayed-onto-a-newer-segment",
    file: "lib/consensus/storage/journal/journal_replay.ts",
    find: "return newest?.segmentId.number === segment ? newest : null;",
    put: "return newest;",
    breaks: "Bytes of a closed segment are written into its successor.",
    killers: [CRASH],
  },
  {
    name: "journal-replayed-out-of-place",
    file: "lib/consensus/storage/journal/journal_copies.ts",
    find: "parts[at].position === parts[at - 1].position + parts[at - 1].length;",
    put: "parts[at].position >= parts[at - 1].position;",
    breaks: "Bytes that are not contiguous are written as if they were.",
    killers: [DISK],
  },
  {
    name: "journal-accepts-a-torn-batch",
    file: "lib/consensus/storage/journal/journal_batch.ts",
    find:
      "  if (view.getUint32(4, true) !== crc32(bytes.subarray(HEAD_BYTES, length), seed)) return null;\n",
    put: "",
    breaks: "A batch that was torn by a power failure is written into segments.",
    killers: [CRASH],
  },
  {
    name: "journal-of-an-earlier-start-accepted",
    file: "lib/consensus/storage/journal/journal_batch.ts",
    find: "\\0journal\\0${startCounter}\\0",
    put: "\\0journal\\0",
    breaks: "Batches from an earlier start are replayed over newer data.",
    killers: [CRASH],
  },
  {
    name: "journal-of-an-earlier-lap-counts",
    file: "lib/consensus/storage/journal/journal_reader.ts",
    find: "const { oldest } = found.get(newest)!;",
    put: "const oldest = Math.min(...found.keys(), found.get(newest)!.oldest);",
    breaks:
      "Partly overwritten batches are mistaken for corruption, or are replayed unnecessarily.",
    killers: [DISK, CRASH],
  },
  {
    name: "journal-rot-unnoticed",
    file: "lib/consensus/storage/journal/journal_replay.ts",
    find: "lost: (row) => segmentOf(row)?.addLost(row),",
    put: "lost: () => {},",
    breaks: "A segment that lacks the bytes of a damaged batch is considered complete.",
    killers: [DISK],
  },
  {
    name: "journal-closes-a-segment-unsynced",
    file: "lib/consensus/storage/journal/journaled_disk.ts",
    find: "file.segment.segment < newer!.segment) file.syncDirectlyNow();",
    put: "file.segment.segment < 0) file.syncDirectlyNow();",
    breaks: "A newer segment is created while the end of the older one is durable only in the " +
      "journal.",
    killers: [DISK, CRASH],
  },
  {
    name: "journal-resurrects-a-deleted-group",
    file: "lib/consensus/storage/journal/journal_replay.ts",
    find: "const segmentId = listSegments(disk, directory).at(-1);",
    put: "const found = listSegments(disk, directory).at(-1);\n" +
      "      const segmentId = found ?? { number: segment, first: 1 };\n" +
      "      if (found === undefined) disk.makeDirectory(directory);\n" +
      "      if (found === undefined) disk.open(segmentPath(directory, segmentId), 'create');",
    breaks: "The directory of a removed Raft group is recreated.",
    killers: [DISK],
  },
  {
    name: "journal-goes-on-after-a-failed-sync",
    file: "lib/consensus/storage/journal/journaled_disk.ts",
    find: "    if (this.failure !== null) throw this.failure;\n",
    put: "",
    breaks: "After a failed sync of the journal, a later sync reports lost bytes as durable.",
    killers: [DISK],
  },
  {
    name: "journal-forgets-direct-writes",
    file: "lib/consensus/storage/journal/journaled_disk.ts",
    find: "    this.writes += 1;\n    this.lastUnjournaledWrite = this.writes;\n  }\n\n  append",
    put: "    this.writes += 1;\n  }\n\n  append",
    breaks: "A large write that bypassed the journal is reported as durable after the journal's " +
      "sync.",
    killers: [DISK],
  },
  {
    name: "journal-ends-at-an-unreadable-batch",
    file: "lib/consensus/storage/journal/journal_reader.ts",
    find: "    for (const file of files) requireReadableEnd(file, found.get(newest));\n",
    put: "",
    breaks: "An acknowledged batch that the disk cannot read is lost without an error.",
    killers: [DISK],
  },
  {
    name: "journal-is-removed-while-needed",
    file: "lib/consensus/storage/journal/journaled_disk.ts",
    find: " || this.dependentFiles.size > 0",
    put: "",
    breaks: "A stop removes the only durable copy of a log's last writes.",
    killers: [DISK],
  },
];
