/** These tests check that the delayed copy of a refused request has no effect. */

import { assert, assertEquals, assertThrows } from "@std/assert";
import { TrilogError } from "../../lib/base/errors.ts";
import { limits } from "../../lib/base/limits.ts";
import * as protocol from "../../lib/protocol/mod.ts";
import { MANAGERS_GROUP } from "../../lib/server/stored_commands.ts";
import { VirtualCluster } from "../support/virtual_cluster.ts";
import { MetadataMachine } from "../../lib/manager/metadata/machine.ts";
import { MembershipState } from "../../lib/coordinator/consumer_groups/membership_state.ts";
import { decodeCommandResult, encodeCommand } from "../../lib/manager/metadata/command.ts";
import { deleteTopic } from "../../lib/manager/metadata/topics.ts";
import { deleteGroup } from "../../lib/manager/metadata/groups/group_removal.ts";
import { StoredRefusals } from "../../lib/manager/metadata/stored_refusals.ts";
import { LATE_COPIES_LEVEL } from "../../lib/base/stored_levels.ts";
import { resultOrCode } from "../support/refusals.ts";
import { derivedRequestId } from "../../lib/protocol/access/delegation.ts";
import { SERVED_LEVEL } from "../../lib/base/levels.ts";

const { deleteGroupMethod, deleteTopicMethod } = protocol;

async function start(maxLevel?: number) {
  const cluster = await VirtualCluster.start(1, {}, maxLevel);
  const { client } = cluster.program;
  const outcomeOf = (call) => cluster.settle(call.then(() => "done", ({ code }) => code));
  const send = (method, request) => client.managers.request(method, request, 10_000);
  const exists = (name: string) => cluster.deployment.metadata.topics.has(name);
  return { cluster, client, outcomeOf, send, exists };
}

for (const level of [SERVED_LEVEL, undefined]) {
  const at = level === undefined ? "" : ` at level ${level}`;

  Deno.test(`a refused deletion spares the topic that is created afterwards${at}`, async () => {
    const { cluster, client, outcomeOf, send, exists } = await start(level);
    const request = { requestId: "late", name: "t" };
    assertEquals(await outcomeOf(send(deleteTopicMethod, request)), "no_such_topic");
    await cluster.settle(cluster.createTopic("t"));
    for (const { address } of cluster.deployment.currentManagers) {
      const copy = client.askServer(address, deleteTopicMethod, request, 5_000);
      assertEquals(await outcomeOf(copy), "no_such_topic");
    }
    cluster.deployment.leader(MANAGERS_GROUP).machine.keepDown("kill");
    await cluster.run(3_000);
    assertEquals(await outcomeOf(send(deleteTopicMethod, request)), "no_such_topic");
    assert(exists("t"));
    assertEquals(
      await outcomeOf(send(deleteTopicMethod, { ...request, requestId: "new" })),
      "done",
    );
  });

  Deno.test(`a refused deletion spares the group that is created afterwards${at}`, async () => {
    const { cluster, client, outcomeOf, send } = await start(level);
    await cluster.settle(cluster.createTopic("t"));
    await cluster.settle(client.producer().send("t", { value: "m" }));
    const consumeAs = async (group: string) => {
      const consumer = client.consumer(group, ["t"]);
      for await (const _ of consumer) break;
      await consumer.stop({ failed: false });
    };
    // The first group creates the coordinator partitions.
    await cluster.settle(consumeAs("other"));
    const request = { requestId: "late", group: "g" };
    assertEquals(await outcomeOf(send(deleteGroupMethod, request)), "no_such_group");
    await cluster.settle(consumeAs("g"));
    assertEquals(await outcomeOf(send(deleteGroupMethod, request)), "no_such_group");
    assertEquals(
      await outcomeOf(send(deleteGroupMethod, { ...request, requestId: "new" })),
      "done",
    );
  });
}

Deno.test("a refused creation does not bring a deleted topic back", async () => {
  const { cluster, client, outcomeOf, exists } = await start();
  await cluster.settle(cluster.createTopic("t"));
  assertEquals(await outcomeOf(cluster.createTopic("t", 1, "late")), "topic_exists");
  await cluster.settle(client.deleteTopic("t"));
  assertEquals(await outcomeOf(cluster.createTopic("t", 1, "late")), "topic_exists");
  assert(!exists("t"));
});

Deno.test("refused creations evict only each other", () => {
  const refused = new StoredRefusals();
  const refuse = (requestId: string, code) =>
    assertThrows(() =>
      refused.watch(requestId, { name: "change", conclusive: [code] }, SERVED_LEVEL, () => {
        throw new TrilogError(code, "Cannot change topic t");
      })
    );
  refuse("deletion", "no_such_topic");
  for (let at = 0; at <= limits.keptRequests; at += 1) refuse(`creation ${at}`, "topic_exists");
  assertEquals(
    ["deletion", "creation 0", "creation 1"].map((id) =>
      refused.stored().find(({ requestId }) => requestId === id)?.code
    ),
    ["no_such_topic", undefined, "topic_exists"],
  );
});

const CONTEXT = { index: 1_000, term: 1, timeMs: 1, level: LATE_COPIES_LEVEL };

Deno.test("a manager that starts from a snapshot refuses the copy in its log", async () => {
  const { cluster, outcomeOf, send } = await start();
  await outcomeOf(send(deleteTopicMethod, { requestId: "late", name: "t" }));
  await cluster.settle(cluster.createTopic("t"));
  const original = new MetadataMachine();
  original.current = cluster.deployment.metadata;
  const restored = new MetadataMachine();
  restored.restore(original.snapshot());
  assertEquals(restored.checksum(), original.checksum());
  const response = restored.apply(encodeCommand(deleteTopic, { name: "t" }, "late"), CONTEXT);
  assertEquals(resultOrCode(() => decodeCommandResult(deleteTopic, response)), "no_such_topic");
  assertEquals(restored.snapshot(), original.snapshot());
});

Deno.test("a coordinator's snapshot has its refusals only from level 8 on", () => {
  const members = new MembershipState();
  const deletion = encodeCommand(deleteGroup, { group: "g" }, "late");
  members.run(deletion, { ...CONTEXT, level: LATE_COPIES_LEVEL - 1 });
  assertEquals(members.refusals.size, 0);
  const refusal = members.run(deletion, CONTEXT);
  const restored = MembershipState.restore(members.store());
  assertEquals(restored.checksum(), members.checksum());
  restored.groups.set("g", { name: "g", generation: 1, members: [] });
  assertEquals(restored.run(deletion, CONTEXT), refusal);
});

Deno.test("a refusal that is not conclusive is stored only for a gateway, and only if final", () => {
  const refusals = new StoredRefusals();
  const derived = (id) => derivedRequestId(id, protocol.alterTopicMethod.name);
  const refuse = (id, code) =>
    assertThrows(() =>
      refusals.watch(id, { name: "alter" }, SERVED_LEVEL, () => {
        throw new TrilogError(code, "Cannot change topic t");
      })
    );
  for (const code of ["no_such_topic", "value_differs", "unavailable"]) {
    for (const id of ["", code, derived(code)]) refuse(id, code);
  }
  assertEquals(refusals.stored().map(({ requestId }) => requestId), [derived("no_such_topic")]);
  for (let at = 0; at <= limits.keptRequests; at += 1) refuse(derived(at), "topic_exists");
  assertEquals(refusals.size, limits.keptRequests + 1);
  assertThrows(() => refusals.refuseCopy(derived("no_such_topic"), "alter"));
});
