/** Requests that a manager serves at the same time stay within `--max-partitions` together. */

import { assertEquals } from "@std/assert";
import * as protocol from "../../lib/protocol/mod.ts";
import { registerMethod } from "../../lib/protocol/registrations/manager_methods.ts";
import { type Managers, managersWith } from "./manager_fixture.ts";
import { unlimited as settings } from "./metadata/fixture.ts";

const MAX_PARTITIONS = 5;

async function limitedManagers(): Promise<Managers> {
  const managers = await managersWith(3);
  for (const { manager } of managers.servers.values()) {
    Object.assign(manager["gate"]["options"], { maxPartitions: MAX_PARTITIONS });
  }
  managers.replicationMs = 10;
  return managers;
}

const restored = (name: string, partitions = 1) => {
  return { restoreId: "r", name, partitions, settings, options: [] };
};

/** Returns the number of calls that have succeeded. All others must have met the limit. */
async function countAccepted({ clock }: Managers, calls: Promise<unknown>[]): Promise<number> {
  const outcomes = await clock.settle(Promise.allSettled(calls));
  const errors = outcomes.filter((outcome) => outcome.status === "rejected");
  for (const { reason } of errors) assertEquals(reason.code, "too_many_partitions", reason.message);
  return outcomes.length - errors.length;
}

const WAYS: Record<string, (managers: Managers, name: string) => Promise<unknown>> = {
  "a restore": (managers, name) => managers.call(protocol.createClosedTopicMethod, restored(name)),
  "clients": (managers, name) =>
    managers.call(protocol.createTopicMethod, { requestId: name, name, partitions: 1, settings }),
  "registered producers": (managers, topic) =>
    managers.call(registerMethod, { requestId: topic, kind: "producer", topic, partition: null }),
};

for (const [creator, create] of Object.entries(WAYS)) {
  Deno.test(`the concurrent topics of ${creator} fill the limit exactly`, async () => {
    using managers = await limitedManagers();
    const calls = Array.from({ length: 16 }, (_, at) => create(managers, `t${at}`));
    assertEquals(await countAccepted(managers, calls), MAX_PARTITIONS);
    assertEquals(managers.state.partitionCount, MAX_PARTITIONS);
  });
}

Deno.test("concurrent additions of partitions stay within the limit", async () => {
  using managers = await limitedManagers();
  for (const name of ["a", "b"]) await managers.createTopic(name);
  const unchanged = { retentionBytes: null, retentionMs: null };
  const calls = ["a", "b"].map((name) =>
    managers.call(protocol.alterTopicMethod, { requestId: name, name, partitions: 3, ...unchanged })
  );
  assertEquals([await countAccepted(managers, calls), managers.state.partitionCount], [1, 4]);
});

Deno.test("a repeated request counts once, and a refused one leaves its partitions to others", async () => {
  using managers = await limitedManagers();
  const restore = (name: string, partitions: number) =>
    managers.call(protocol.createClosedTopicMethod, restored(name, partitions));
  await managers.createTopic("no name", undefined, MAX_PARTITIONS, "id").catch(() => {});
  assertEquals(
    await countAccepted(managers, [restore("a", 3), restore("a", 3), restore("b", 2)]),
    3,
  );
});

Deno.test("a follower that lags counts the partitions that it has just added", async () => {
  using managers = await limitedManagers();
  const serviceOf = (name: string) => managers.servers.get(name)!.manager.leadership.node.service;
  // A forwarded command returns once the leader has applied it.
  serviceOf("m2").command = serviceOf("m1").command;
  managers.lagging = "m2";
  await managers.createTopic("a", "m2", MAX_PARTITIONS);
  assertEquals(managers.servers.get("m2")!.machine.state.partitionCount, MAX_PARTITIONS);
});
