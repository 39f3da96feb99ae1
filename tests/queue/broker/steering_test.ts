/** How a broker carries out what the managers want while it has much else to do. */

import { assert, assertEquals } from "@std/assert";
import type { Clock } from "../../../lib/base/clock.ts";
import { silentLogger } from "../../../lib/base/logger.ts";
import { Steering, type SteeringOptions } from "../../../lib/queue/broker/steering.ts";

Deno.test("new replicas are made also where every timer of the process is late", async () => {
  let nowMs = 0;
  const clock: Clock = {
    monotonicMs: () => nowMs,
    wallMs: () => nowMs,
    after(delayMs, run) {
      assert(nowMs < 60_000, "nothing was made for a minute");
      nowMs += delayMs + 50;
      queueMicrotask(run);
      return { cancel() {} };
    },
    nextTurn: queueMicrotask,
  };
  const steering = new Steering({ clock, logger: silentLogger } as SteeringOptions);
  await steering["pause"](10);
  assert(nowMs > 100, "the process was left to its other work");
});

Deno.test("a replica knows its first leader at once, also where an earlier admission starts it", async () => {
  const started = new Map<string, { partition: { replica: { firstLeader: string | null } } }>();
  const admitted = Promise.withResolvers<void>();
  const hosting = { admit: () => admitted.promise, get: (id: string) => started.get(id) };
  const options = { self: "b1", hosting, logger: silentLogger };
  const steering = new Steering(options as unknown as SteeringOptions);
  const admission = steering["admit"]();
  steering["founded"].push(["early", "b2"], ["late", "b3"]);
  const start = (id: string) => started.set(id, { partition: { replica: { firstLeader: null } } });
  const firstLeaders = () => [...started.values()].map((one) => one.partition.replica.firstLeader);
  start("early");
  admitted.resolve();
  await admission;
  assertEquals(firstLeaders(), ["b2"]);
  start("late");
  await steering["admit"]();
  assertEquals(firstLeaders(), ["b2", "b3"]);
});
