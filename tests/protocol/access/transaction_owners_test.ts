/** These tests check who may use a transactional id, including after its owner was removed. */

import { assertEquals } from "@std/assert";
import { THIRD_LEVEL } from "../../../lib/base/stored_levels.ts";
import type { ApplyContext } from "../../../lib/consensus/multiraft/state_machine.ts";
import { type CoordinatorCommand, encodeCommand } from "../../../lib/coordinator/commands.ts";
import { GroupMachine } from "../../../lib/coordinator/machine.ts";
import { kafkaError } from "../../../lib/gateways/kafka/wire/error_codes.ts";
import * as protocol from "../../../lib/protocol/mod.ts";
import { rejectsWith } from "../../support/refusals.ts";
import { produceRequest } from "../../gateways/kafka/client.ts";
import { batchOf, sentBy } from "../../partition/support.ts";
import { commitOf, NO_MEMBER } from "../../gateways/kafka/groups/fixture.ts";
import { SecuredCluster, UserSession } from "./secured_cluster.ts";

const { none, transactionalIdAuthorizationFailed: denied } = kafkaError;
const transactionalId = "payments";

async function initialize(user: UserSession) {
  const request = { transactionalId, transactionTimeoutMs: 600_000 };
  return await (await user.kafka()).ask("InitProducerId", 4, request);
}

/** Leaves a transaction on `orders` open, and returns the request that would commit it. */
async function openTransaction(user: UserSession) {
  const { producerId, producerEpoch } = await initialize(user);
  await (await user.kafka()).ask("AddPartitionsToTxn", 3, {
    v3AndBelowTransactionalId: transactionalId,
    v3AndBelowProducerId: producerId,
    v3AndBelowProducerEpoch: producerEpoch,
    v3AndBelowTopics: [{ name: "orders", partitions: [0] }],
  });
  assertEquals(await statesSeenBy(user), ["open"]);
  return { transactionalId, producerId, producerEpoch, committed: true };
}

async function statesSeenBy(user: UserSession): Promise<string[]> {
  const request = { asker: null, id: transactionalId };
  const { ids } = await user.callCoordinator(request.id, protocol.transactionalIdsMethod, request);
  return ids.map(({ state, committed }) => committed === false ? "aborted" : state);
}

for (const successor of ["other", "shop"]) {
  Deno.test(`the id of the removed user shop passes to user ${successor}, without its transaction`, () =>
    SecuredCluster.run(async (cluster) => {
      const shop = await cluster.addUser("shop", "produce orders");
      const stranger = await cluster.addUser("stranger", "produce orders");
      const commit = await openTransaction(shop);
      assertEquals((await initialize(stranger)).errorCode, denied);
      await cluster.removeUser(shop);
      const next = await cluster.addUser(successor, "produce orders");
      assertEquals(await statesSeenBy(next), []);
      assertEquals((await (await next.kafka()).ask("EndTxn", 3, commit)).errorCode, denied);
      assertEquals((await initialize(next)).errorCode, none);
      assertEquals(await statesSeenBy(next), ["aborted"]);
      assertEquals((await initialize(stranger)).errorCode, denied);
    }));
}

Deno.test("a user keeps its id across a new password, and when an administrator uses it", () =>
  SecuredCluster.run(async (cluster) => {
    const shop = await cluster.addUser("shop", "produce orders");
    const stranger = await cluster.addUser("stranger", "produce orders");
    await initialize(shop);
    const verifiers = cluster.verifiers("shop");
    await cluster.administer(protocol.setPasswordMethod, { user: "shop", verifiers });
    assertEquals((await initialize(cluster.root)).errorCode, none);
    assertEquals((await initialize(stranger)).errorCode, denied);
    assertEquals((await initialize(new UserSession(cluster, "shop"))).errorCode, none);
  }));

Deno.test("a broker that has not yet loaded an id's owner does not transfer the id", () =>
  SecuredCluster.run(async (cluster) => {
    const stranger = await cluster.addUser("stranger", "produce orders");
    await initialize(await cluster.addUser("shop", "produce orders"));
    const { access } = cluster.broker;
    const known = ["root", "stranger"].map((name) => access.userOf({ kind: "user", name })!);
    access.setUsers(access.version, known);
    assertEquals((await initialize(stranger)).errorCode, denied);
  }));

Deno.test("an id changes its owner only from level 3 on, and only once for each previous owner", () => {
  const machine = new GroupMachine();
  const apply = (level: number, command: CoordinatorCommand) => {
    const context = { term: 1, index: 1, timeMs: 0, level } as ApplyContext;
    machine.apply(encodeCommand(command, 1), context);
    return machine.transactions.get("a")!.user;
  };
  const begin = { id: "a", user: "old", timeoutMs: 1, former: null, fresh: 1, closed: null };
  apply(2, { kind: "begin_producer", ...begin });
  const transfer = { kind: "transfer_transactional_id", id: "a", previous: "old" } as const;
  assertEquals(apply(2, { ...transfer, user: "first:1" }), "old");
  assertEquals(apply(THIRD_LEVEL, { ...transfer, user: "first:1" }), "first:1");
  assertEquals(apply(THIRD_LEVEL, { ...transfer, user: "second:1" }), "first:1");
});

Deno.test("a user cannot produce under the producer id of another user", () =>
  SecuredCluster.run(async (cluster) => {
    const shop = await cluster.addUser("shop", "produce orders");
    const stranger = await cluster.addUser("stranger", "produce orders");
    const { producerId, producerEpoch } = await openTransaction(shop);
    const overKafka = async (user: UserSession, batch: Uint8Array) => {
      const request = { ...produceRequest(batch, -1, "orders"), transactionalId };
      const { responses } = await (await user.kafka()).ask("Produce", 9, request);
      return responses[0].partitionResponses[0].errorCode;
    };
    const natively = (user: UserSession, batch: Uint8Array) =>
      user.ask(protocol.produceMethod, { ...cluster.partition(), batch, acks: "quorum" });
    const inTransaction = (baseSequence: number) =>
      batchOf(1, { producerId, producerEpoch, baseSequence, isTransactional: true });
    await rejectsWith("not_authorized", () => natively(stranger, inTransaction(0)));
    assertEquals(await overKafka(shop, inTransaction(0)), none);
    assertEquals(await overKafka(stranger, inTransaction(1)), kafkaError.topicAuthorizationFailed);
    await rejectsWith("not_authorized", () => natively(stranger, sentBy(producerId, 0, 1, 9)));

    await natively(shop, sentBy(7, 0));
    await rejectsWith("not_authorized", () => natively(stranger, sentBy(7, 1)));
    assertEquals((await natively(shop, sentBy(7, 1))).duplicate, false);
  }));

Deno.test("an idempotent producer continues as another user once its first user may not produce", () =>
  SecuredCluster.run(async (cluster) => {
    const users = [];
    for (const name of ["a", "b", "c"]) users.push(await cluster.addUser(name, "produce orders"));
    const send = (user: UserSession, sequence: number) => {
      const request = { ...cluster.partition(), batch: sentBy(7, sequence), acks: "quorum" };
      return user.ask(protocol.produceMethod, request);
    };
    await send(users[0], 0);
    await cluster.removeUser(users[0]);
    assertEquals((await send(users[1], 1)).baseOffset, 1);
    await rejectsWith("not_authorized", () => send(users[2], 2));
    await cluster.setGrant(users[1], "produce orders", false);
    assertEquals((await send(users[2], 2)).baseOffset, 2);
  }));

Deno.test("only the owner of a transactional id adds offsets to its transaction", () =>
  SecuredCluster.run(async (cluster) => {
    const shop = await cluster.addUser("shop", "produce orders", "consume orders");
    const stranger = await cluster.addUser("stranger", "produce other", "consume orders");
    const producer = { ...await openTransaction(shop), groupId: "g" };
    await (await shop.kafka()).ask("AddOffsetsToTxn", 3, producer);
    const commit = async (user: UserSession) => {
      const request = { ...producer, ...NO_MEMBER, ...commitOf(0, 0, null, "orders") };
      const { topics } = await (await user.kafka()).ask("TxnOffsetCommit", 3, request);
      return topics[0].partitions[0].errorCode;
    };
    assertEquals(await commit(stranger), denied);
    assertEquals(await commit(shop), none);
    assertEquals(await commit(stranger), denied);
  }));
