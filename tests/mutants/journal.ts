/** Mutants of the journal: what it makes durable, when it is overwritten, and what is replayed. */

import type { Mutant } from "./mutant.ts";

const CRASH = "tests/consensus/storage/journal_crash_test.ts";
const DISK = "tests/consensus/storage/journaled_disk_test.ts";

export const journalMutants: readonly Mutant[] = [
  {
    name: "journal-not-replayed",
    file: "lib/consensus/storage/journal_replay.ts",
    find: "    part: (part) => {\n",
    put: "    part: (part) => {\n      if (part.length > 0) return;\n",
    breaks: "A start forgets what only the journal had made durable.",
    killers: [DISK, CRASH],
  },
  {
    name: "journal-file-without-a-durable-name",
    file: "lib/consensus/storage/journal_ring.ts",
    find: "      syncNames(this.disk, JOURNAL_DIRECTORY);\n",
    put: "      if (!isThere) syncNames(this.disk, JOURNAL_DIRECTORY);\n",
    breaks: "A power failure takes a file of the journal, and what it had made durable.",
    killers: [DISK, "tests/crashpoints/crashpoints_test.ts"],
  },
  {
    name: "journal-recycled-too-early",
    file: "lib/consensus/storage/journaled_disk.ts",
    find: "    if (lap <= this.freeLap) return true;\n",
    put: "    if (lap < Infinity) return true;\n",
    breaks: "The journal overwrites bytes that no segment has synced yet.",
    killers: [CRASH],
    seeds: [{ system: "queue", first: 1, count: 100 }],
  },
  {
    name: "journal-replayed-onto-a-newer-segment",
    file: "lib/consensus/storage/journal_replay.ts",
    find: "return newest?.place.number === segment ? newest : null;",
    put: "return newest;",
    breaks: "Bytes of a closed segment are written into its successor.",
    killers: [CRASH],
  },
  {
    name: "journal-replayed-out-of-place",
    file: "lib/consensus/storage/journal_replay.ts",
    find: "return part.position === before.position + before.length;",
    put: "return part.position >= before.position;",
    breaks: "Bytes that do not follow each other are written as if they did.",
    killers: [DISK],
  },
  {
    name: "journal-accepts-a-torn-batch",
    file: "lib/consensus/storage/journal_batch.ts",
    find:
      "  if (view.getUint32(4, true) !== crc32(bytes.subarray(HEAD_BYTES, length), seed)) return null;\n",
    put: "",
    breaks: "A batch whose write was cut off by a power failure is written into segments.",
    killers: [CRASH],
  },
  {
    name: "journal-of-an-earlier-start-accepted",
    file: "lib/consensus/storage/journal_batch.ts",
    find: "\\0journal\\0${startCounter}\\0",
    put: "\\0journal\\0",
    breaks: "What an earlier start has left is replayed over what was written since.",
    killers: [CRASH],
  },
  {
    name: "journal-of-an-earlier-lap-counts",
    file: "lib/consensus/storage/journal_reader.ts",
    find: "const { oldest } = found.get(newest)!;",
    put: "const oldest = Math.min(...found.keys(), found.get(newest)!.oldest);",
    breaks: "Batches that were partly overwritten pass for rot, or are replayed for nothing.",
    killers: [DISK, CRASH],
  },
  {
    name: "journal-rot-unnoticed",
    file: "lib/consensus/storage/journal_replay.ts",
    find: "lost: (row) => segmentOf(row)?.miss(row),",
    put: "lost: () => {},",
    breaks: "A segment that lacks bytes of a damaged batch passes for whole.",
    killers: [DISK],
  },
  {
    name: "journal-closes-a-segment-unsynced",
    file: "lib/consensus/storage/journaled_disk.ts",
    find: "file.segment.segment < newer!.segment) file.settleNow();",
    put: "file.segment.segment < 0) file.settleNow();",
    breaks: "A newer segment gets its name while the journal alone holds the end of the older one.",
    killers: [DISK, CRASH],
  },
  {
    name: "journal-resurrects-a-deleted-group",
    file: "lib/consensus/storage/journal_replay.ts",
    find: "const place = listSegments(disk, directory).at(-1);",
    put:
      "const found = listSegments(disk, directory).at(-1);\n      const place = found ?? { number: segment, first: 1 };\n      if (found === undefined) disk.makeDirectory(directory);\n      if (found === undefined) disk.open(segmentPath(directory, place), 'create');",
    breaks: "The directory of a removed group returns.",
    killers: [DISK],
  },
  {
    name: "journal-goes-on-after-a-failed-sync",
    file: "lib/consensus/storage/journaled_disk.ts",
    find: "    if (this.failure !== null) throw this.failure;\n",
    put: "",
    breaks: "After a failed sync of the journal a later one calls lost bytes durable.",
    killers: [DISK],
  },
  {
    name: "journal-forgets-direct-writes",
    file: "lib/consensus/storage/journaled_disk.ts",
    find: "    if (!isSmall || this.isLoose) this.lastLoose = this.writes;\n",
    put: "    if (!isSmall && this.isLoose) this.lastLoose = this.writes;\n",
    breaks: "A large write is called durable with the journal's sync, which does not hold it.",
    killers: [DISK],
  },
];
