/** These mutants affect the write buffers of segments, and the growth of the journal. */

import type { Mutant } from "./mutant.ts";

const BUFFERS = "tests/consensus/storage/write_buffers_test.ts";
const GROWTH = "tests/consensus/storage/journal_growth_test.ts";

export const writeBufferMutants: readonly Mutant[] = [
  {
    name: "write-buffer-skipped-by-a-direct-sync",
    file: "lib/consensus/storage/journal/write_buffers.ts",
    find: "    this.flushBuffer();\n    this.file.syncNow();",
    put: "    this.file.syncNow();",
    breaks: "A segment is closed and released from the journal without its buffered entries.",
    killers: [BUFFERS],
  },
  {
    name: "write-buffer-without-reserved-space",
    file: "lib/consensus/storage/journal/write_buffers.ts",
    find: "if (!lacksSpace(thrown) || this.slots === 0) throw thrown;",
    put: "if (!lacksSpace(thrown) || this.slots >= 0) throw thrown;",
    breaks: "Acknowledged entries cannot reach their segment on a full disk.",
    killers: [BUFFERS],
  },
  {
    name: "write-buffer-fills-after-losing-its-slot",
    file: "lib/consensus/storage/journal/write_buffers.ts",
    find: " || !pool.isCovered) this.flushBuffer();",
    put: ") this.flushBuffer();",
    breaks: "Entries are accepted although no disk space is reserved for them.",
    killers: [BUFFERS],
  },
  {
    name: "write-buffers-unlimited",
    file: "lib/consensus/storage/journal/write_buffers.ts",
    find: "this.slots >= this.maxBuffers || ",
    put: "",
    breaks: "Thousands of partitions take a write buffer each.",
    killers: [BUFFERS],
  },
  {
    name: "write-buffer-space-kept-during-replay",
    file: "lib/consensus/storage/journal/journal_replay.ts",
    find: "  disk.remove(JOURNAL_RESERVE_FILE);\n",
    put: "",
    breaks: "A server that was killed on a full disk cannot replay its journal.",
    killers: [BUFFERS],
  },
  {
    name: "write-buffer-fails-a-sync-on-a-full-disk",
    file: "lib/consensus/storage/journal/journaled_disk.ts",
    find: "    while (!tryWrite(() => this.flushBuffer())) await this.disk.waitForSpace();\n",
    put: "",
    breaks: "A full disk ends the process.",
    killers: [BUFFERS],
  },
  {
    name: "write-buffer-invisible-to-a-reopened-log",
    file: "lib/consensus/storage/journal/journaled_disk.ts",
    find: "    for (const earlier of this.openFiles.under(path)) earlier.flushBuffer();\n",
    put: "",
    breaks: "A log that is closed and opened on a full disk loses acknowledged entries.",
    killers: [BUFFERS],
  },
  {
    name: "write-buffer-behind-the-sync-mark",
    file: "lib/consensus/storage/segment_log.ts",
    find: "      if (!tryWrite(() => segment.file.flushBuffer?.())) return false;\n",
    put: "",
    breaks: "`verify` reports missing bytes in a running server, and idle logs keep their buffers.",
    killers: [BUFFERS],
  },
  {
    name: "write-buffer-holds-a-base-record",
    file: "lib/consensus/storage/segment_log.ts",
    find: 'mode === "buffered" && file.appendBuffered',
    put: "file.appendBuffered",
    breaks: "`verify` reports missing entries in a running server that has deleted segments.",
    killers: [BUFFERS],
  },
  {
    name: "write-buffer-prevents-closing-a-replica",
    file: "lib/consensus/multiraft/replica.ts",
    find: "tryWrite(() => this.store.close());",
    put: "this.store.close();",
    breaks: "Deleting or quarantining a replica stops halfway on a full disk.",
    killers: [BUFFERS],
  },
  {
    name: "journal-switches-to-a-growing-file",
    file: "lib/consensus/storage/journal/journal_ring.ts",
    find: "this.isGrowing || !this.isIdleFileFree",
    put: "!this.isIdleFileFree",
    breaks: "A batch counts as durable although the concurrent sync of its file has failed.",
    killers: [GROWTH],
  },
  {
    name: "journal-ignores-a-failure-while-it-grows",
    file: "lib/consensus/storage/journal/journal_ring.ts",
    find: "if (!isDiskFull(thrown)) this.users.onFailed(thrown);",
    put: "void thrown;",
    breaks: "The journal goes on with a file whose sync has failed.",
    killers: [GROWTH],
  },
];
