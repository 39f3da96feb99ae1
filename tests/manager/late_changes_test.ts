/** These tests check late copies of the managers' changes that are polled, forwarded or delegated. */

import { assert, assertEquals } from "@std/assert";
import { ReceivedRequest, UNIDENTIFIED } from "../../lib/base/requests/received_request.ts";
import { StallMonitor } from "../../lib/base/requests/stall_monitor.ts";
import { MemberService } from "../../lib/consensus/node/member_service.ts";
import { memberChangeCodec } from "../../lib/consensus/node/protocol.ts";
import { changeManagersMethod } from "../../lib/manager/change_managers.ts";
import { callEncoded } from "../../lib/protocol/calls.ts";
import * as protocol from "../../lib/protocol/mod.ts";
import { rejectsWith } from "../support/refusals.ts";
import { VirtualCluster } from "../support/virtual_cluster.ts";
import { VirtualClock } from "../support/virtual_time.ts";
import { RestWorld } from "../gateways/http/rest_world.ts";

const CHANGE = { address: null, replaces: null, deadlineMs: 3_000 };

async function start() {
  const cluster = await VirtualCluster.start(1, { managers: 1, brokers: 3 });
  const { client } = cluster.program;
  const [{ address }] = cluster.deployment.managers;
  const send = (method, request) =>
    cluster.settle(client.managers.request(method, request, 9_000, 5_000));
  const sendAged = (method, request, ageMs) =>
    cluster.settle(
      callEncoded(client.rpc, address, method, request, 9_000, { ...UNIDENTIFIED, ageMs }),
    );
  return { cluster, send, sendAged };
}

Deno.test("the copy of a complete change of the managers does not undo its reversal", async () => {
  const { cluster, send } = await start();
  const added = cluster.deployment.addManager();
  const { name, address } = added;
  const add = (requestId) =>
    send(changeManagersMethod, { ...CHANGE, requestId, action: "add", name, address });
  const remove = (requestId) =>
    send(changeManagersMethod, { ...CHANGE, requestId, action: "remove", name });
  assertEquals([await add("a1"), await remove("r1"), await add("a2")], [
    "invited",
    "removed",
    "invited",
  ]);
  added.lifecycle = "member";
  added.start();
  await cluster.run(3_000);
  assertEquals([await add("a2"), await remove("r1")], ["voter", "removed"]);
  const status = await send(protocol.clusterStatusMethod, { consistency: "linearizable" });
  assertEquals(status.managers.length, 2);
  added.lifecycle = "leaving";
  assertEquals([await remove("r2"), await add("a2")], ["removed", "voter"]);
  await rejectsWith("invalid_membership", () => remove("r3"));
});

Deno.test("a request to rebalance is refused only if it is older than an operator's move", async () => {
  const { cluster, send, sendAged } = await start();
  await cluster.settle(cluster.createTopic("t"));
  const brokers = cluster.deployment.brokers.map(({ name }) => name);
  await send(protocol.movePartitionMethod, { requestId: "m", topic: "t", partition: 0, brokers });
  await rejectsWith("request_expired", () => sendAged(protocol.rebalanceMethod, null, 2_000));
  await send(protocol.rebalanceMethod, null);
});

Deno.test("a manager passes the age of a group's deletion on to its coordinator", async () => {
  const { cluster, sendAged } = await start();
  const ages = [];
  for (const { server: { rpc } } of cluster.deployment.brokers) {
    const handler = rpc.handler("groups.request", { kind: "peer" });
    rpc.handle(
      "groups.request",
      (params, call) => (ages.push(call.received.ageMs), handler(params, call)),
    );
  }
  const request = { requestId: "d", group: "g" };
  await rejectsWith("no_such_group", () => sendAged(protocol.deleteGroupMethod, request, 20_000));
  assert(ages.some((ageMs) => ageMs >= 20_000), `${ages}`);
});

Deno.test("a node forwards a member change with its age, unless it is old or abandoned", async () => {
  const clock = new VirtualClock();
  const stalls = new StallMonitor(clock);
  const ages = [];
  const service = new MemberService({
    clock,
    replica: () => ({ raft: { leader: "n2", membership: { nodes: {} } } }),
    addressOf: () => "n2:1",
    caller: { call: (...given) => (ages.push(given[3].attempt.ageMs), "removed") },
  });
  const params = memberChangeCodec.encode({ ...CHANGE, action: "remove", name: "n3" });
  const serve = (ageMs, isAbandoned = false) => {
    const received = new ReceivedRequest(stalls, { ...UNIDENTIFIED, ageMs }, () => isAbandoned);
    return clock.settle(service.serve(params, { received }));
  };
  await serve(7_000);
  await rejectsWith("request_expired", () => serve(60_000));
  stalls.expectTickIn(-1_000);
  await rejectsWith("unavailable", () => serve(0, true));
  assertEquals(ages, [7_000]);
});

const WITH_ID = { headers: { "trilog-request-id": "r" } };

Deno.test("an HTTP request with an id creates both topics of a history", () =>
  RestWorld.run({ brokers: 1 }, async (world) => {
    const { http, message } = await world.ask("PUT /groups/senders", {
      topics: ["mail"],
      history: {},
    }, WITH_ID);
    assertEquals(http, 200, message);
    const { topics } = world.cluster.deployment.metadata;
    assert(
      topics.has("senders.history") && topics.has("senders.history.logs"),
      `${[...topics.keys()]}`,
    );
  }));

Deno.test("the copy of a refused HTTP change spares the topic that is created afterwards", () =>
  RestWorld.run({ brokers: 1 }, async (world) => {
    const alter = () => world.ask("PATCH /topics/t", { retention_seconds: 60 }, WITH_ID);
    assertEquals((await alter()).code, "no_such_topic");
    await world.cluster.createTopic("t");
    assertEquals((await alter()).code, "no_such_topic");
  }));
