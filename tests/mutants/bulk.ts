/**
 * These mutants affect what a server does to save work: borrowed and pooled buffers, the folding of
 * checksums, the cache of ticks, and the timing of garbage collections.
 */

import type { Mutant } from "./mutant.ts";

const CONNECTION = "tests/consensus/net/connection_test.ts";
const HEAP = "tests/terminal/heap_test.ts";

export const bulkMutants: readonly Mutant[] = [
  {
    name: "busy-server-counts-as-idle",
    file: "lib/terminal/deno_heap.ts",
    find: "      work.processorMs - lastWork.processorMs < IDLE_LIMITS.processorMs &&\n",
    put: "",
    breaks: "A server that serves consumers at full speed stops to shrink its heap.",
    killers: [HEAP],
  },
  {
    name: "starved-server-counts-as-idle",
    file: "lib/terminal/deno_heap.ts",
    find: "work.writtenBytes - lastWork.writtenBytes < IDLE_LIMITS.writtenBytes",
    put: "true",
    breaks: "A server on a crowded machine stops to shrink its heap while it stores messages.",
    killers: [HEAP],
  },
  {
    name: "borrowed-buffer-returns-to-pool",
    file: "lib/consensus/net/outgoing_bytes.ts",
    find: "  withdrawFromPool(bytes);\n",
    put: "",
    breaks: "A buffer is reused while a slow peer's connection has yet to write it.",
    killers: [CONNECTION],
  },
  {
    name: "frames-released-before-their-write",
    file: "lib/consensus/net/connection.ts",
    find: "    const outgoing = this.encoder.take();\n",
    put: "    const outgoing = this.encoder.take();\n    outgoing.release();\n",
    breaks: "The buffer of queued frames is reused while the socket writes it.",
    killers: [CONNECTION],
  },
  {
    name: "borrowed-bytes-not-counted",
    file: "lib/consensus/net/frame.ts",
    find: "if (this.bytes + FRAME_HEADER_BYTES + length > maxBufferedBytes)",
    put: "if (this.bytes + FRAME_HEADER_BYTES + copied.length > maxBufferedBytes)",
    breaks: "A connection's queue exceeds its limit.",
    killers: [CONNECTION],
  },
  {
    name: "catch-up-read-overwritten",
    file: "lib/consensus/multiraft/replica.ts",
    find: "this.repair.read(from, maxBytes, () => this.fetch(fetch));\n",
    put: "this.repair.read(from, maxBytes, () => this.fetch(fetch));\n" +
      "this.context.clock.after(20, () => entries?.forEach(({ data }) => data[999] ^= 1));\n",
    breaks: "The entries that were read for a follower change before they are written to it.",
    killers: ["tests/queue/broker/borrowed_entries_test.ts"],
  },
  {
    name: "snapshot-chunks-share-a-buffer",
    file: "lib/consensus/storage/snapshot_format.ts",
    find: "const result = new Uint8Array(end - offset);",
    put: "const result = (globalThis.chunk ??= new Uint8Array(2 ** 24)).subarray(0, end - offset);",
    breaks: "The next read overwrites a snapshot chunk that a connection has borrowed.",
    killers: ["tests/consensus/multiraft/snapshot_transfers_test.ts"],
    filter: "neither multiply",
  },
  {
    name: "record-buffer-released-before-its-write",
    file: "lib/consensus/storage/segment_log.ts",
    find: "    const bytes = writer.finish();\n",
    put: "    const bytes = writer.finish();\n    writer.release();\n",
    breaks: "A large append is written from a buffer that has returned to the pool.",
    killers: ["tests/consensus/storage/disk_fault_test.ts"],
  },
  {
    name: "fold-keeps-earlier-input",
    file: "lib/base/encoding/crc32c_fold.ts",
    find: "  memory.fill(0, 0, FOLDED_BYTES);\n",
    put: "",
    breaks: "The checksum of a long batch depends on the batch before it.",
    killers: ["tests/base/crc32c_fold_test.ts"],
  },
  {
    name: "cached-tick-ignores-zone",
    file: "lib/queue/coordinator/schedules/cron.ts",
    find: "`${question} ${this.key}`",
    put: "`${question} ${this.expression.cron}`",
    breaks: "A schedule ticks at the time of another schedule's zone.",
    killers: ["tests/queue/schedules/scheduler_test.ts"],
    filter: "cron:",
  },
];
