/** These tests check the rate at which the logs of active groups are marked. */

import { assertEquals } from "@std/assert";
import {
  LogMarks,
  MAX_REQUEST_DELAY_MS,
} from "../../../lib/consensus/multiraft/repair/log_marks.ts";
import type { Replica } from "../../../lib/consensus/multiraft/replica.ts";

Deno.test("active logs are marked one after another, at most a hundred per second", () => {
  const marked = new Map<number, number>();
  const replicas = Array.from({ length: 250 }, (_, number) => {
    const mark = () => marked.set(number, (marked.get(number) ?? 0) + 1);
    return { mark } as unknown as Replica;
  });
  const active = new Set(replicas);
  const marks = new LogMarks(active, 10);
  let most = 0;
  for (let nowMs = 0; nowMs < 4_990; nowMs += 10) {
    const before = [...marked.values()].reduce((sum, count) => sum + count, 0);
    marks.tick(nowMs);
    const after = [...marked.values()].reduce((sum, count) => sum + count, 0);
    most = Math.max(most, after - before);
    // A replica that became quiescent has marked its own log.
    if (nowMs === 0) active.delete(replicas[249]);
  }
  assertEquals(most, 1);
  assertEquals([...marked.keys()].length, 249);
  assertEquals(new Set(marked.values()), new Set([2]));
});

Deno.test("requested marks are paced while requests continue, but none waits for long", () => {
  const marks = new LogMarks(new Set(), 10);
  const unmarked = new Set<Replica>();
  const request = (count: number, nowMs: number) => {
    for (let at = 0; at < count; at += 1) {
      const replica = { mark: () => unmarked.delete(replica) } as unknown as Replica;
      unmarked.add(replica);
      marks.request(replica, nowMs);
    }
  };
  request(2_000, 0);
  for (let nowMs = 100; nowMs <= MAX_REQUEST_DELAY_MS; nowMs += 100) {
    request(5, nowMs);
    marks.tick(nowMs);
    if (nowMs === 1_000) assertEquals(unmarked.size, 2_050 - 100);
  }
  assertEquals(unmarked.size, 250, "only the later requests remain");
  for (const afterMs of [200, 300, 400]) marks.tick(MAX_REQUEST_DELAY_MS + afterMs);
  assertEquals(unmarked.size, 0, "an idle process catches up");
});

Deno.test("a log that requests many marks gets one per second, and one after its last request", () => {
  const marks = new LogMarks(new Set(), 10);
  const markedAtMs: number[] = [];
  let nowMs = 0;
  const replica = { mark: () => markedAtMs.push(nowMs) } as unknown as Replica;
  for (; nowMs < 6_000; nowMs += 10) {
    if (nowMs <= 2_500 && nowMs % 100 === 0) marks.request(replica, nowMs);
    marks.tick(nowMs);
  }
  assertEquals(markedAtMs, [0, 1_000, 2_000, 3_000]);
});

Deno.test("a mark that was skipped is retried once per second until it is written", () => {
  const marks = new LogMarks(new Set(), 10);
  const attempts: number[] = [];
  let nowMs = 0;
  const replica = { mark: () => attempts.push(nowMs) > 2 } as unknown as Replica;
  marks.request(replica, nowMs);
  for (; nowMs < 10_000; nowMs += 10) marks.tick(nowMs);
  assertEquals(attempts, [0, 1_000, 2_000]);
});
