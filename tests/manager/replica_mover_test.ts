/**
 * These tests check, on virtual time, that the leader of the managers replaces dead brokers and
 * balances the load.
 */

import { assertEquals } from "@std/assert";
import { drainBrokerMethod, rebalanceMethod, removeBrokerMethod } from "../../lib/protocol/mod.ts";
import { type Managers, managersWith, second } from "./manager_fixture.ts";
import { rejectsWith } from "../support/refusals.ts";
import { led } from "./metadata/fixture.ts";

const REPLACE_AFTER_MS = 60 * second;
const moveSettings = { replaceAfterMs: REPLACE_AFTER_MS, rebalancing: "off" } as const;

/**
 * Advances the clock while the given brokers send heartbeats and report the assigned replicas as
 * voters.
 */
async function advanceWithHeartbeats(
  managers: Managers,
  durationMs: number,
  ...alive: string[]
): Promise<void> {
  for (let passedMs = 0; passedMs < durationMs; passedMs += second) {
    const { partitions, version } = await managers.status();
    for (const id of alive) {
      const reports = partitions.filter(({ replicas }) => replicas[0] === `r-${id}`)
        .map(({ raftGroupId, leaderTerm, replicas: voters }) =>
          led({ raftGroupId, term: leaderTerm + 1, membershipIndex: version, voters, sizeBytes: 0 })
        );
      await managers.heartbeat(id, { led: reports, assignmentVersion: version });
    }
    await managers.advance(second);
  }
}

/** Returns the number of replicas that are assigned to each broker. */
async function hosted(managers: Managers): Promise<number[]> {
  return (await managers.status()).brokers.map((broker) => broker.hosted);
}

Deno.test("a dead broker's replicas are rebuilt elsewhere after the delay, as counted by one leader", async () => {
  using managers = await managersWith(4, moveSettings);
  await managers.createTopic("logs", "m1", 4);
  await advanceWithHeartbeats(managers, 5 * second, "b1", "b2", "b3", "b4");
  assertEquals(await hosted(managers), [3, 3, 3, 3]);
  await advanceWithHeartbeats(managers, 60 * second, "b1", "b2", "b3");
  assertEquals((await managers.aliveBrokers()).length, 3);
  assertEquals(await hosted(managers), [3, 3, 3, 3], "dead, but not for that long");
  managers.elect("m2");
  await advanceWithHeartbeats(managers, 40 * second, "b1", "b2", "b3");
  assertEquals(await hosted(managers), [3, 3, 3, 3], "the new leader counts again");
  await advanceWithHeartbeats(managers, 40 * second, "b1", "b2", "b3");
  assertEquals(await hosted(managers), [4, 4, 4, 0]);
});

Deno.test("a broker that returns in time keeps its replicas, and its next absence is counted from zero", async () => {
  using managers = await managersWith(4, moveSettings);
  await managers.createTopic("logs", "m1", 4);
  await advanceWithHeartbeats(managers, 5 * second, "b1", "b2", "b3", "b4");
  for (let round = 0; round < 2; round += 1) {
    await advanceWithHeartbeats(managers, 50 * second, "b1", "b2", "b3");
    await advanceWithHeartbeats(managers, 5 * second, "b1", "b2", "b3", "b4");
  }
  assertEquals(await hosted(managers), [3, 3, 3, 3]);
});

Deno.test("an operator's request to rebalance expires when it is no longer repeated", async () => {
  using managers = await managersWith(3, moveSettings);
  await managers.createTopic("logs", "m1", 30);
  const all = ["b1", "b2", "b3", "b4", "b5"];
  await advanceWithHeartbeats(managers, 3 * second, "b1", "b2", "b3");
  await managers.register("b4", "b5");
  await advanceWithHeartbeats(managers, 10 * second, ...all);
  assertEquals((await hosted(managers)).slice(3), [0, 0]);
  const { planned } = await managers.ask(rebalanceMethod, null);
  assertEquals(planned > 4, true, "more than are moved at once");
  await advanceWithHeartbeats(managers, 30 * second, ...all);
  const [b1, , , b4] = await hosted(managers);
  assertEquals([b1 < 30, b4 > 0, b4 < 18], [true, true, true], "some moves, and then no more");
  for (;;) {
    const left = await managers.ask(rebalanceMethod, null);
    if (left.moving + left.planned === 0) break;
    await advanceWithHeartbeats(managers, second, ...all);
  }
  assertEquals(await hosted(managers), [18, 18, 18, 18, 18]);
});

Deno.test("only the leader rebalances, but any manager accepts a request to drain or remove a broker", async () => {
  using managers = await managersWith(5, moveSettings);
  await managers.createTopic("logs", "m1", 5);
  const all = ["b1", "b2", "b3", "b4", "b5"];
  await advanceWithHeartbeats(managers, 2 * second, ...all);
  const refusal = await rejectsWith("not_leader", () => managers.ask(rebalanceMethod, null, "m2"));
  assertEquals(refusal.leader, "m1:9001");
  const drain = { requestId: "drain", broker: "b5", draining: true };
  await managers.ask(drainBrokerMethod, drain, "m3");
  await advanceWithHeartbeats(managers, 10 * second, ...all);
  const { brokers } = await managers.status();
  const { hosted, held, draining } = brokers[4];
  assertEquals([hosted, held, draining], [0, 0, true]);
  await managers.ask(removeBrokerMethod, { requestId: "remove", broker: "b5" }, "m2");
  await rejectsWith("superseded", () => managers.heartbeat("b5"));
});
