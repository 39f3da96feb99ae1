/** These tests check what the deletion of a topic asks of the brokers. */

import { assertEquals } from "@std/assert";
import { TrilogError } from "../../lib/base/errors.ts";
import { silentLogger } from "../../lib/base/logging/logger.ts";
import { TopicDeletionGuard } from "../../lib/manager/topic_deletion.ts";
import { VirtualClock } from "../support/virtual_time.ts";

Deno.test("a deletion asks once whether the disk is full, even with stalled letters and a silent coordinator", async () => {
  const clock = new VirtualClock();
  const stalled = { group: "g", topics: ["t"], count: 1, state: "stalled", reason: "no space" };
  const partitionRequest = (_topic: string, partition: number) =>
    partition === 0
      ? Promise.reject(new TrilogError("unavailable", "Cannot reach it: it is silent"))
      : Promise.resolve({ unsent: partition === 1 ? [stalled] : [] });
  const guard = new TopicDeletionGuard({ clock, partitionRequest }, clock, silentLogger);
  const outcomes = [];
  for (let attempt = 0; attempt < 3; attempt += 1) {
    let inquiries = 0;
    const deletion = guard.awaitDeadLetters({
      topic: "t",
      timeoutMs: 10_000,
      mayConsume: () => true,
      isLost: () => false,
      isOnFullDisk: () => Promise.resolve((inquiries += 1) > 0),
    });
    outcomes.push([
      await clock.settle(deletion.then(() => "deleted", ({ code }) => code)),
      inquiries,
    ]);
    await clock.run(2_000);
  }
  assertEquals(outcomes, [["unavailable", 1], ["unavailable", 1], ["deleted", 1]]);
});
