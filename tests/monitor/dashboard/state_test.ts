/** These tests check what the dashboard shows for a cluster in a known state. */

import { assertEquals } from "@std/assert";
import type { JsonFields } from "../../../lib/gateways/http/message.ts";
import { dashboardStateOf, type Observation } from "../../../lib/monitor/dashboard/state.ts";
import { type Contact, evidenceOf } from "../../../lib/monitor/explain/evidence.ts";
import { broker, cluster, manager, partition } from "../../manager/status_fixture.ts";

const contact = (failure: string | null): Contact => ({ failure, ageMs: 200, freeBytes: null });

function seen(stale: boolean): Observation {
  const managers = ["m1", "m2", "m3"].map((id) => manager(id, { lastHeardMs: stale ? null : 20 }));
  const contacts = new Map([
    ["m1", contact(null)],
    ["m2", contact("Connection refused")],
    ["b1", contact(null)],
    ["b2", contact("Connection refused")],
  ]);

  return {
    evidence: evidenceOf(cluster({ managers }), { stale, contacts }),
    atMs: 1e12,
    groups: [],
    work: [{ group: "mail", workers: 2, partitions: 3, topics: ["jobs"] }],
    lags: [],
    figures: new Map(),
    raftGroupIdOf: ({ raftGroupId }) => raftGroupId,
    rates: new Map([["logs/0", 7]]),
  };
}

function shown(stale: boolean) {
  const picture = dashboardStateOf(seen(stale), "m1", false);
  const fields = (key: string) => picture.get(key) as JsonFields;
  const states = ["m1", "m2", "m3", "b1", "b2", "b3"].map((id) => fields(`server/${id}`).state);
  const { state, rate, sizeBytes } = fields("partition/logs/0");
  return { states, partition: [state, rate, sizeBytes], data: fields("server/b1").dataBytes };
}

Deno.test("a server that refuses connections is suspect before the managers declare it dead", () => {
  assertEquals(shown(false), {
    states: ["alive", "suspect", "alive", "alive", "suspect", "alive"],
    partition: ["ok", 7, 3 * 2 ** 20],
    data: 3_150_000,
  });
});

Deno.test("without a majority, servers are shown by their own responses and everything else as unknown", () => {
  assertEquals(shown(true), {
    states: ["alive", "suspect", "unknown", "alive", "suspect", "unknown"],
    partition: ["unknown", null, null],
    data: null,
  });
});

Deno.test("work groups are among the groups", () => {
  const row = dashboardStateOf(seen(false), "m1", false).get("group/mail");
  const group = { partitions: 3, topics: ["jobs"], members: 2, state: "work", lag: null };
  assertEquals(row, { ...group, label: "mail", reads: [] });
});

Deno.test("a server has one card for its manager and broker, and a non-voting replica counts as data", () => {
  const { evidence, ...rest } = seen(false);
  const status = cluster({
    managers: [
      manager("s1", { role: "leader" }),
      manager("s2", { role: "learner" }),
    ],
    brokers: ["s1", "s2"].map((id) => broker(id, { address: `${id}:9001` })),
    partitions: [partition({ leader: "r-s1", replicas: ["r-s1", "r-s2"], voters: ["r-s1"] })],
  });
  const picture = dashboardStateOf({ ...rest, evidence: { ...evidence, status } }, "s1", false);
  const { role, hosted, dataBytes, page } = picture.get("server/s2") as JsonFields;
  assertEquals([role, hosted, dataBytes, page], ["learner", 2, 3_150_000, "s2:9001"]);
  assertEquals((picture.get("cluster") as JsonFields).bootstrap, " --bootstrap s1:9001,s2:9001");
});

Deno.test("a dashboard names the manager that serves it, whichever manager leads", () => {
  const observation = seen(false);
  observation.evidence.status.managers[0].role = "leader";
  assertEquals(dashboardStateOf(observation, "m3", false).get("cluster").source, "m3");
});
