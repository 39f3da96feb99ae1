/** These tests check how a busy broker applies its assignments. */

import { assert, assertEquals } from "@std/assert";
import type { Clock } from "../../lib/base/time/clock.ts";
import { silentLogger } from "../../lib/base/logging/logger.ts";
import { Reconciler, type ReconcilerOptions } from "../../lib/broker/replicas/reconciler.ts";
import { VirtualClock } from "../support/virtual_time.ts";

Deno.test("new replicas are created even if every timer of the process fires late", async () => {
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
  const steering = new Reconciler({ clock, logger: silentLogger } as ReconcilerOptions);
  await steering["pause"](10);
  assert(nowMs > 100, "the process was left to its other work");
});

Deno.test("a process that was suspended for an hour while it created replicas continues soon", async () => {
  const clock = new VirtualClock();
  const reconciler = new Reconciler({ clock, logger: silentLogger } as ReconcilerOptions);
  await clock.settle(reconciler["pause"](3_600_000), 1_000);
});

Deno.test("a replica knows its first leader immediately, even if it starts with an earlier batch", async () => {
  const started = new Map<string, { partition: { replica: { firstLeader: string | null } } }>();
  const admitted = Promise.withResolvers<void>();
  const hosting = { startPending: () => admitted.promise, get: (id: string) => started.get(id) };
  const options = { self: "b1", hosting, logger: silentLogger };
  const steering = new Reconciler(options as unknown as ReconcilerOptions);
  const admission = steering["startPending"]();
  steering["bootstrapped"].push(["early", "b2"], ["late", "b3"]);
  const start = (id: string) => started.set(id, { partition: { replica: { firstLeader: null } } });
  const firstLeaders = () => [...started.values()].map((one) => one.partition.replica.firstLeader);
  start("early");
  admitted.resolve();
  await admission;
  assertEquals(firstLeaders(), ["b2"]);
  start("late");
  await steering["startPending"]();
  assertEquals(firstLeaders(), ["b2", "b3"]);
});

Deno.test("the directories of former replicas are cleared although a creation keeps failing", () => {
  let attempts = 0;
  const hosting = { all: () => [], clearPostponed: () => attempts += 1 };
  const assigned = { raftGroupId: "g", epoch: 1, replicas: ["b1"] };
  const assignments = { replicas: () => [assigned], current: { tombstones: [] } };
  const reconciler = new Reconciler({ self: "b1", hosting, assignments });
  for (let nowMs = 0; nowMs < 30_000; nowMs += 1_000) {
    reconciler["fullPlanDueMs"] = -Infinity;
    assertEquals(reconciler["plan"](nowMs).map(({ kind }) => kind), ["create"]);
  }
  assertEquals(attempts, 2, "each refusal blocks the process, so the attempts are rare");
});

Deno.test("a quiescent group wakes for a learner that it has left out, if that is to become a voter", () => {
  const wakes = ({ replicas = ["b1", "b2", "b3"], isLeftOut = false, match = 5 }) => {
    let count = 0;
    const status = {
      id: "b1",
      readReady: true,
      membership: { voters: ["b1"], outgoing: [], learners: ["b2"], learnersNext: [] },
      last: { index: 5 },
      progress: [{ id: "b2", match, state: "replicate", lastHeardMs: 0 }],
    };
    const replica = {
      isLeader: true,
      quiescent: true,
      status: () => status,
      isQuiescentWith: () => !isLeftOut,
      readBarrier: () => Promise.resolve(count += 1),
    };
    const reconciler = new Reconciler({ assignments: { replica: () => ({ replicas }) } });
    reconciler["hostedGroups"]([{ manifest: { raftGroupId: "g" }, partition: { replica } }], 0);
    return count;
  };
  assertEquals(wakes({ isLeftOut: true }), 1);
  assertEquals(wakes({ match: 4 }), 1, "the learner lags");
  assertEquals(wakes({}), 0, "the learner is quiescent with the group");
  assertEquals(wakes({ isLeftOut: true, replicas: ["b1", "b2"] }), 0, "one of two replicas votes");
});
