/** These tests cover the encoding of a history's entries and gaps, and their limits of size. */

import { assert, assertEquals } from "@std/assert";
import { utf8 } from "../../../../lib/base/encoding/bytes.ts";
import { pack } from "../../../../lib/base/encoding/msgpack.ts";
import {
  encodeEntry,
  encodeGap,
  entryOf,
  gapOf,
  MAX_ENTRY_INPUT_BYTES,
  SUMMARY_HEADER,
  summaryOf,
} from "../../../../lib/protocol/jobs/job_history.ts";

const step = (name, value) => ({
  name,
  kind: "step",
  value,
  startedAtMs: 1,
  endedAtMs: 2,
  attempt: 1,
  untilMs: null,
  signals: null,
  signal: null,
  children: null,
});
const ENTRY = {
  summary: {
    group: "hooks",
    topic: "hooks",
    partition: 0,
    offset: 7,
    count: 1,
    raftGroupId: "p-12",
    id: "order-42",
    state: "done",
    attempts: 2,
    enqueuedAtMs: 1_000,
    endedAtMs: 3_000,
    endedAtLogMs: 3_001,
    sequence: 1,
    runMs: 5,
    input: "kept",
    details: "kept",
    successor: null,
  },
  key: utf8("tenant"),
  value: utf8('{"order":42}'),
  details: {
    headers: [{ key: "trace", value: utf8("abc") }],
    result: "200",
    errors: [{ attempt: 1, atMs: 2_000, worker: "w", message: "Zeitüberschreitung", stack: null }],
    steps: [step("call", "1")],
    parent: null,
  },
};

Deno.test("an entry and a gap are decoded as they were encoded, and not as each other", () => {
  const gap = { group: "hooks", fromMs: 1, toMs: 2, reason: "evicted" };
  assertEquals(entryOf(encodeEntry(ENTRY)), ENTRY);
  assertEquals(gapOf(encodeGap(gap)), gap);
  assertEquals([gapOf(encodeEntry(ENTRY)), entryOf(encodeGap(gap))], [null, null]);
});

Deno.test("large parts are shortened and flagged, and every step keeps its name", () => {
  const large = JSON.stringify("é".repeat(30_000));
  const steps = Array.from({ length: 20 }, (_, at) => step(`step-${at}`, large));
  const value = new Uint8Array(MAX_ENTRY_INPUT_BYTES + 1);
  const entry = entryOf(encodeEntry({ ...ENTRY, value, details: { ...ENTRY.details, steps } }));
  assertEquals([entry.summary.input, entry.summary.details], ["shortened", "shortened"]);
  assertEquals(entry.value.length, MAX_ENTRY_INPUT_BYTES);
  assertEquals(entry.details.errors, ENTRY.details.errors);
  assertEquals(entry.details.steps.map(({ name }) => name), steps.map(({ name }) => name));
  assertEquals(entry.details.steps.filter(({ value }) => value !== null).length, 4);
});

Deno.test("foreign and damaged messages are no entries, and never make a decoder throw", () => {
  const message = encodeEntry(ENTRY);
  const [summary, details] = message.headers;
  const foreign = [[], [summary], [{ key: SUMMARY_HEADER, value: null }, details], [
    { key: SUMMARY_HEADER, value: pack(["hooks"]) },
    details,
  ]];
  for (const headers of foreign) assertEquals(entryOf({ ...message, headers }), null);
  for (let at = 0; at < summary.value.length; at += 1) {
    for (const byte of [0, 0x90, 0xc0, 0xcb, 0xdd, 0xff]) {
      const headers = [{ key: SUMMARY_HEADER, value: summary.value.with(at, byte) }, details];
      const decoded = summaryOf({ headers });
      assert(decoded === null || (decoded.count > 0 && new Date(decoded.endedAtMs).toISOString()));
    }
  }
});
