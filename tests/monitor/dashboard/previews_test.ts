/** A preview refuses what its operation refuses, changes nothing, and predicts the operation's effect. */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { groupProgress, resetGroup } from "../../../lib/client/consumer/group_offsets.ts";
import { describeWork } from "../../../lib/client/jobs/work_groups.ts";
import { describeGroupMethod, listGroupsMethod } from "../../../lib/protocol/mod.ts";
import { VirtualCluster } from "../../support/virtual_cluster.ts";
import { apiOf } from "./dashboard.ts";

async function dashboard(brokers: number) {
  const cluster = await VirtualCluster.start(1, { managers: 1, brokers });
  const api = apiOf(cluster);
  await cluster.settle(cluster.createTopic("t"));
  const send = (fields: object) => api("POST /dashboard/operation", fields);
  return { cluster, client: cluster.program.client, send };
}

Deno.test("the preview and the run of a move or a drain are refused with the same error", async () => {
  const { cluster, send } = await dashboard(3);
  const { deployment } = cluster;
  deployment.brokers[2].stop("kill");
  await cluster.until("b3 is dead", () => !deployment.metadata!.brokers.get("b3")!.alive);
  const partition = { topic: "t", partition: 0 };
  const refused = [
    { operation: "lead", ...partition, broker: "b3" },
    { operation: "move", ...partition, to: "b3,b1,b2" },
    { operation: "move", ...partition, partition: 99, to: "b1,b2,b3" },
    { operation: "move", ...partition, to: "b1,b2,b9" },
    { operation: "move", ...partition, to: "b1,b1,b2" },
    { operation: "move", ...partition, to: " " },
    { operation: "drain", broker: "b1" },
    { operation: "cancel_drain", broker: "b9" },
  ];
  for (const fields of refused) {
    const preview = await send({ ...fields, preview: true });
    assertStringIncludes(preview.message ?? "", "Cannot ", JSON.stringify([fields, preview]));
    assertEquals(await send(fields), preview);
  }
});

Deno.test("a preview that is accepted changes nothing", async () => {
  const { cluster, send } = await dashboard(4);
  await cluster.run(3_000);
  const state = () => {
    const { placementVersion, draining, pinned, audit } = cluster.deployment.metadata!;
    return [placementVersion, draining.size, pinned.size, audit.length];
  };
  const before = state();
  const previews = [
    [{ operation: "drain", broker: "b1" }, "b1 gives"],
    [{ operation: "cancel_drain", broker: "b1" }, "Nothing changes"],
    [{ operation: "move", topic: "t", partition: 0, to: "b4,b3,b2" }, "the leader of t/0"],
    [{ operation: "rebalance" }, "partition"],
  ] as const;
  for (const [fields, effect] of previews) {
    assertStringIncludes((await send({ ...fields, preview: true })).effect, effect);
  }
  assertEquals(state(), before);
});

Deno.test("a consumer group skips what the preview has counted, and only in its own topics", async () => {
  const { cluster, client, send } = await dashboard(3);
  await cluster.settle(cluster.createTopic("other"));
  const add = () => cluster.settle(client.enqueue("t", "m"));
  for (const _ of [1, 2, 3]) await add();
  await cluster.settle(resetGroup(client, "g", "t", { kind: "earliest" }));
  const reset = { operation: "reset_group", group: "g", topic: "t", to: "latest" };
  const foreign = await send({ ...reset, topic: "other", preview: true });
  assertStringIncludes(foreign.message, "it does not read other");
  const { effect, pinned } = await send({ ...reset, preview: true });
  assertStringIncludes(effect, "skips the 3 messages");
  await add();
  await send({ ...reset, ...pinned });
  const group = await cluster.settle(
    client.managers.request(describeGroupMethod, { group: "g" }, 5_000),
  );
  assertEquals((await cluster.settle(groupProgress(client, group))).map(({ lag }) => lag), [1]);
  const consumer = client.consumer("g", ["t"]);
  await cluster.settle(consumer.next());
  const codes = [(await send({ ...reset, preview: true })).code, (await send(reset)).code];
  assertEquals(codes, ["group_not_empty", "group_not_empty"]);
  await cluster.settle(consumer.stop());
});

Deno.test("the reset of a queue drops the jobs that its preview names, and creates no consumer group", async () => {
  const { cluster, client, send } = await dashboard(3);
  const queue = client.queue("mail");
  for (const to of ["ann", "bob"]) await cluster.settle(queue.add(to));
  const reset = { operation: "reset_group", group: "mail", topic: "mail", to: "latest" };
  assertStringIncludes((await send({ ...reset, topic: "t" })).message, "it does not read t");
  assertStringIncludes((await send({ ...reset, preview: true })).effect, "drops 2 unfinished jobs");
  assertStringIncludes((await send(reset)).message, "was reset");
  const { lanes } = (await cluster.settle(describeWork(client, "mail")))!;
  assertEquals(lanes.map(({ topic, open }) => [topic, open]), [["mail", 0]]);
  const request = { consistency: "linearizable" } as const;
  assertEquals(
    (await cluster.settle(client.managers.request(listGroupsMethod, request, 5_000))).groups,
    [],
  );
  const resets = cluster.deployment.metadata!.audit.filter(({ act }) => act.startsWith("reset"));
  assertEquals(resets.map(({ outcome }) => outcome), ["done"]);
});
