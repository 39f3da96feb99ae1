/** These tests check what `explain` says when the disks have no room for more replicas. */

import { assertEquals, assertMatch } from "@std/assert";
import { explainCluster } from "../../../lib/monitor/explain/cluster.ts";
import { evidenceOf, isProblem } from "../../../lib/monitor/explain/evidence.ts";
import { explainLoss } from "../../../lib/monitor/explain/reports/predicted_loss.ts";
import { broker, cluster, manager, partition } from "../../manager/status_fixture.ts";

const MIB = 2 ** 20;
const managers = [manager("m1", { role: "leader" }), manager("m2"), manager("m3")];

/** The first three brokers hold a partition of 20 MiB. Every disk has 100 MiB. */
function brokersWith(usedMiB: number, count: number, dead = "", more = {}) {
  const space = { usedBytes: usedMiB * MIB, freeBytes: (100 - usedMiB) * MIB };
  const brokers = Array.from({ length: count }, (_, at) => `b${at + 1}`)
    .map((id) => broker(id, { ...space, alive: id !== dead }));
  const partitions = [partition({ sizeBytes: 20 * MIB })];
  return evidenceOf(cluster({ managers, brokers, partitions, ...more }));
}

const lackOfSpace = (findings) => findings.find(({ code }) => code === "replicas_lack_space");

Deno.test("the missing bytes are named before a loss, and change no exit status", () => {
  for (const explain of [explainCluster, (evidence) => explainLoss(["b2"], evidence)]) {
    const findings = explain(brokersWith(76, 4));
    assertMatch(lackOfSpace(findings).text, /not all be rebuilt.*lack 20[.\d]*MiB.*\(b4: /);
    assertEquals(findings.filter(isProblem), []);
    assertEquals(lackOfSpace(explain(brokersWith(50, 4))), undefined);
    // No space would let three servers rebuild a lost one.
    assertEquals(lackOfSpace(explain(brokersWith(76, 3))), undefined);
  }
});

Deno.test("while a server is down, every remedy begins with its return, and no command deletes or drains", () => {
  const disk = { isFull: false, usedRatio: 0.9, keepingFinishedJobs: [], blockedCompactions: [] };
  const contacts = new Map([["b1", { failure: null, ageMs: 0, freeBytes: 10 * MIB, disk }]]);
  const findings = explainCluster({ ...brokersWith(90, 4, "b2"), contacts });
  assertEquals(findings.length, 3);
  for (const { advice, command } of findings) {
    assertMatch(advice!, /^(Restart|Bring back) b2/);
    assertMatch(command ?? "none", /^(none|trilog broker --id b2)/);
  }
  assertMatch(lackOfSpace(findings).advice, /delete messages$/);
});

Deno.test("with five replicas, explain reports partitions that have three, and advises no drain below five", () => {
  const five = { replicaCount: 5 };
  assertEquals(explainCluster(brokersWith(10, 5, "", five)).map(({ code }) => code), [
    "healthy",
    "replicas_not_raised",
  ]);
  const [withFive, withSix] = [5, 6].map((count) =>
    explainCluster(brokersWith(10, count, "b2", five))[0]
  );
  assertMatch(withFive.command!, /^trilog broker/);
  assertMatch(withSix.command!, /^trilog cluster drain b2/);
});
