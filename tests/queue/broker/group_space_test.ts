/** These tests check which entries may use the disk space that is reserved for cleanup. */

import { assertEquals } from "@std/assert";
import { EMPTY_BYTES } from "../../../lib/base/encoding/bytes.ts";
import { EntryKind } from "../../../lib/consensus/raft/types.ts";
import {
  prioritizeCleanup,
  shortenLogWhenFull,
} from "../../../lib/queue/broker/space/group_space.ts";
import { sentBy } from "../partition/support.ts";

Deno.test("the batches of a salvaged log cannot use the space for cleanup", () => {
  const purposes: string[] = [];
  const replica = { store: {}, checkpoints: {} };
  const disk = { writeFor: (purpose: string) => purposes.push(purpose) };
  prioritizeCleanup({ replica }, { local: { disk } });
  for (const data of [EMPTY_BYTES, sentBy(7, 0)]) {
    replica.store.aroundAppend([{ kind: EntryKind.noop, data }], () => {});
  }
  assertEquals(purposes, ["cleanup", "data"]);
});

Deno.test("only the elections of a coordinator may use the space for cleanup", () => {
  const purposes: string[] = [];
  const replica = { store: {}, checkpoints: {} };
  const disk = { writeFor: (purpose: string) => purposes.push(purpose) };
  shortenLogWhenFull(replica, { local: { disk, isFull: false } });
  const noop = { kind: EntryKind.noop, data: EMPTY_BYTES };
  const command = { kind: EntryKind.command, data: new Uint8Array(1) };
  for (const entries of [[], [noop], [noop, command]]) {
    replica.store.aroundAppend(entries, () => purposes.push("progress"));
  }
  assertEquals(purposes, ["cleanup", "cleanup", "progress"]);
});
