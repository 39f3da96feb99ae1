/** These tests check that a repeated or late change from the dashboard has no second effect. */

import { assertEquals, assertNotEquals } from "@std/assert";
import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import { OPERATIONS } from "../../../lib/monitor/dashboard/operations.ts";
import { sendChange } from "../../../lib/monitor/dashboard/page/shared/request_ids.js";
import { Access } from "../../../lib/protocol/access/access.ts";
import { groupProgress, resetGroup } from "../../../lib/client/consumer/group_offsets.ts";
import { describeGroupMethod } from "../../../lib/protocol/mod.ts";
import { ClusterApi } from "../../../lib/server/cluster_api.ts";
import { stall, stallInsideHandler } from "../../support/stalls.ts";
import { VirtualCluster } from "../../support/virtual_cluster.ts";

Deno.test("the page keeps an id only for a prompt repetition after an unknown outcome", async () => {
  const ids: string[] = [];
  const click = async (path: string, error: object | null, nowMs = 0) => {
    let isRetry = false;
    await Promise.allSettled([sendChange("POST", path, {}, (headers) => {
      ids.push(headers["trilog-request-id"]);
      isRetry = headers["trilog-retry"] === "true";
      if (error !== null) throw error;
    }, nowMs)]);
    assertEquals(ids.slice(0, -1).includes(ids.at(-1)!), isRetry);
    return isRetry;
  };
  const [lost, refused] = [new Error("no connection"), { code: "no_such_group", status: 404 }];
  assertEquals([await click("pause", lost), await click("pause", null)], [false, true]);
  assertEquals([await click("pause", refused), await click("pause", lost)], [false, false]);
  assertEquals([await click("resume", null), await click("pause", lost)], [false, false]);
  assertEquals(await click("pause", null, 60_000), false);
});

Deno.test("a change that is in flight is not sent again", async () => {
  let count = 0;
  const click = () => sendChange("POST", "run", {}, () => Promise.resolve(count += 1));
  assertEquals([...await Promise.all([click(), click()]), await click()], [1, 1, 2]);
});

Deno.test("each operation honours its request id, and is dropped after a stall", async () => {
  const cluster = await VirtualCluster.start(1, { managers: 1, brokers: 4 });
  const { deployment, program: { client } } = cluster;
  const [{ server: process, address }] = deployment.managers;
  const api = new ClusterApi({
    process,
    access: new Access(true),
    managers: [address],
    hostNames: [],
    operations: true,
  });
  await cluster.settle(cluster.createTopic("t"));
  await cluster.settle(client.enqueue("t", "a"));
  await cluster.settle(resetGroup(client, "g", "t", { kind: "earliest" }));
  const { brokers, topics } = await cluster.settle(client.refresh());
  const { replicas } = topics.find(({ name }) => name === "t")!.partitions[0];
  const [a, b, c] = replicas.map((one) => brokers.find(({ replicaId }) => replicaId === one)!.id);
  const send = async (fields: object, id: string, signal = new AbortController().signal) => {
    const body = utf8(
      JSON.stringify({ topic: "t", partition: 0, group: "g", broker: b, ...fields }),
    );
    const head = { from: "127.0.0.1:1", method: "POST", path: "/dashboard/operation", query: "" };
    const response = await cluster.settle(
      api.handle({ ...head, headers: { "trilog-request-id": id }, body, signal }),
    );
    assertEquals(response.status, signal.aborted ? 503 : 200, response.body);
    await cluster.run(2_000);
  };
  const version = () => deployment.metadata!.version;
  const committed = async () => {
    const group = await client.managers.request(describeGroupMethod, { group: "g" }, 5_000);
    return (await groupProgress(client, group))[0].committed;
  };
  const home = { operation: "move", to: [a, b, c].join() };
  const isDraining = () => deployment.metadata!.draining.has(b);
  const cases = {
    reset_group: [{ to: "latest" }, { operation: "reset_group", to: "earliest" }, committed],
    lead: [{}, home, version],
    move: [{ to: [c, b, a].join() }, home, version],
    rebalance: [{}],
    drain: [{}, { operation: "cancel_drain" }, isDraining],
    cancel_drain: [{}, { operation: "drain" }, isDraining],
  };
  assertEquals(Object.keys(cases).sort(), Object.keys(OPERATIONS).sort());
  const { counts } = process.stalls;
  for (const [operation, [fields, reversal, read]] of Object.entries(cases)) {
    const [request, before] = [{ operation, ...fields }, { ...counts }];
    const state = () => cluster.settle(Promise.try(read ?? (() => null)));
    using _ = stallInsideHandler(process.stalls);
    await send(request, "abandoned", AbortSignal.abort());
    assertNotEquals(counts.dropped, before.dropped, operation);
    await send(request, "change");
    const changed = await state();
    if (reversal) await send(reversal, `reverse-${operation}`);
    const reversed = await state();
    await send(request, "change");
    assertEquals(await state(), reversed, operation);
    if (reversal) assertNotEquals(changed, reversed, operation);
    else assertEquals(counts.replayed, before.replayed + 1);
  }
});

Deno.test("a change whose time runs out during its hold is answered, and does not end the server", async () => {
  const cluster = await VirtualCluster.start(2, { managers: 1 });
  const [{ server, process, address }] = cluster.deployment.managers;
  const options = { access: new Access(true), managers: [address], hostNames: [] };
  const api = new ClusterApi({ ...options, process: server });
  await cluster.settle(cluster.createTopic("t"));
  stall(server.stalls);
  const head = { from: "127.0.0.1:1", method: "DELETE", path: "/topics", query: "name=t" };
  const { signal } = new AbortController();
  const response = api.handle({ ...head, headers: {}, body: utf8(""), signal });
  await cluster.run(10);
  process.pause();
  await cluster.run(10_000);
  process.resume();
  assertEquals(JSON.parse((await cluster.settle(response)).body).code, "outcome_unknown");
  await cluster.run(3_000);
  assertEquals(cluster.deployment.metadata!.topics.has("t"), true);
});
