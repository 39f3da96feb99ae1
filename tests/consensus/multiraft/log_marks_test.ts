/** These tests check the rate at which the logs of active groups are marked. */

import { assertEquals } from "@std/assert";
import { LogMarks } from "../../../lib/consensus/multiraft/log_marks.ts";
import type { Replica } from "../../../lib/consensus/multiraft/replica.ts";

Deno.test("active logs are marked one after another, at most a hundred per second", () => {
  const marked = new Map<number, number>();
  const replicas = Array.from({ length: 250 }, (_, number) => {
    const mark = () => marked.set(number, (marked.get(number) ?? 0) + 1);
    return { store: { mark } } as unknown as Replica;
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
