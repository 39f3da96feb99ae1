/**
 * These tests check the states of `client.transaction` on a virtual cluster, with aborts, fencing,
 * lost responses and consumers.
 */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { sleep } from "../../../lib/base/time/clock.ts";
import { toTrilogError, TrilogError } from "../../../lib/base/errors.ts";
import type { Client } from "../../../lib/client/client.ts";
import type { Consumer } from "../../../lib/client/consumer/consumer.ts";
import type { Transaction } from "../../../lib/client/transactions/transaction.ts";
import type { TransactionOptions } from "../../../lib/client/transactions/transactions.ts";
import {
  addParticipantsMethod,
  endTransactionMethod,
  produceMethod,
} from "../../../lib/protocol/mod.ts";
import { ClientProcess, readAll } from "../../../lib/verify/sim/deployment/clients.ts";
import { VirtualCluster } from "../../support/virtual_cluster.ts";

const NAMED = { id: "app" };
const GIVES_UP = new TrilogError("invalid_argument", "Cannot go on: the program gives up");
const NO_ANSWER = new TrilogError("deadline_exceeded", "Cannot wait: no answer came");

class World {
  private constructor(readonly cluster: VirtualCluster, readonly client: Client) {}

  static async start(): Promise<World> {
    const cluster = await VirtualCluster.start(1, { managers: 1 });
    for (const topic of ["in", "out"]) await cluster.settle(cluster.createTopic(topic));
    return new World(cluster, cluster.program.client);
  }

  newClient(): Client {
    return new ClientProcess(this.cluster.deployment, "successor", this.cluster.random.fork())
      .client;
  }

  /** Returns `committed`, or the error code with which the transaction rejects. */
  outcome(transaction: Promise<unknown>): Promise<string> {
    return this.cluster.settle(outcomeOf(transaction), 120_000);
  }

  write(value: string, options: TransactionOptions, client = this.client): Promise<string> {
    return this.outcome(client.transaction((one) => one.produce("out", { value }), options));
  }

  /** Returns the committed values of the output topic, without their padding. */
  async output(): Promise<string[]> {
    await this.cluster.run(2_000);
    const { values } = await this.cluster.settle(readAll(this.cluster.program, "out", 0));
    return [...values.values()].map((value) => value.trim());
  }

  /** Produces these values to the input topic and returns a consumer of it. */
  async consumerOf(values: readonly string[]): Promise<Consumer> {
    const producer = this.client.producer();
    await this.cluster.settle(Promise.all(values.map((value) => producer.send("in", { value }))));
    return this.client.consumer("copiers", ["in"], { autoCommit: false, from: "earliest" });
  }

  async nextOffset(consumer: Consumer): Promise<number> {
    return (await this.cluster.settle(consumer.next()))!.offset;
  }

  /** Passes each of the client's attempts at a method through `action`. */
  intercept(name: string, action: <T>(send: () => Promise<T>) => Promise<T>): void {
    const ask = this.client.askLeader.bind(this.client);
    this.client.askLeader = (route, method, ...rest) => {
      const send = () => ask(route, method, ...rest);
      return method.name === name ? action(send) : send();
    };
  }
}

function outcomeOf(transaction: Promise<unknown>): Promise<string> {
  return transaction.then(() => "committed", (thrown) => toTrilogError(thrown).code);
}

/** Queues more than one batch, and awaits nothing. */
function queueLarge(transaction: Transaction): Promise<void>[] {
  const value = "aborted".padEnd(1_000);
  return Array.from({ length: 200 }, () => transaction.produce("out", { value }));
}

for (const options of [{}, NAMED]) {
  Deno.test(`no later transaction commits what a failed one had queued, with ${JSON.stringify(options)}`, async () => {
    const world = await World.start();
    assertEquals(await world.write("first", options), "committed");
    // The function fails before the first request, during it, and between two batches.
    for (const failsAfterMs of [null, 0, 4, 8, 16]) {
      let queued: Promise<void>[] = [];
      const failed = world.client.transaction(async (transaction) => {
        queued = queueLarge(transaction);
        if (failsAfterMs !== null) await sleep(world.client.clock, failsAfterMs);
        throw GIVES_UP;
      }, options);
      assertEquals(await world.outcome(failed), GIVES_UP.code);
      // A rejection that the failed function no longer handles would end the program.
      await world.cluster.settle(Promise.all(queued));
      await world.cluster.run(100);
      for (let count = 0; count < 4; count += 1) {
        assertEquals(await world.write("good", options), "committed");
      }
    }
    assertEquals(await world.output(), ["first", ...Array(20).fill("good")]);
  });
}

Deno.test("an abort waits for the request in flight, and leaves no transaction open", async () => {
  const world = await World.start();
  const { client } = world;
  const events: string[] = [];
  const sent = Promise.withResolvers<void>();
  world.intercept(addParticipantsMethod.name, async (send) => {
    sent.resolve();
    await sleep(client.clock, 500);
    return await send().finally(() => events.push("added"));
  });
  world.intercept(produceMethod.name, (send) => send().finally(() => events.push("produced")));
  world.intercept(endTransactionMethod.name, (send) => send().finally(() => events.push("ended")));
  const failed = client.transaction(async (transaction) => {
    queueLarge(transaction);
    await sent.promise;
    throw GIVES_UP;
  });
  assertEquals(await world.outcome(failed), GIVES_UP.code);
  await world.cluster.run(1_000);
  assertEquals(events, ["added", "ended"]);
});

Deno.test("a fenced client never takes its id back", async () => {
  const world = await World.start();
  const successor = world.newClient();
  assertEquals(await world.write("old", NAMED), "committed");
  assertEquals(await world.write("new", NAMED, successor), "committed");
  // Another timeout makes the client begin again.
  for (const timeoutMs of [30_000, 30_000, 10_000, 20_000]) {
    assertEquals(await world.write("zombie", { ...NAMED, timeoutMs }), "producer_fenced");
    assertEquals(await world.write("new", NAMED, successor), "committed");
  }
  assertEquals(await world.write("unnamed", {}), "committed");
  assertEquals(await world.output(), ["old", ...Array(5).fill("new"), "unnamed"]);
});

Deno.test("a transaction that timed out does not cost the client its id", async () => {
  const world = await World.start();
  const options = { ...NAMED, timeoutMs: 1_000 };
  const slow = world.client.transaction(async (transaction) => {
    await Promise.all(queueLarge(transaction));
    await sleep(world.client.clock, 5_000);
  }, options);
  assertEquals(await world.outcome(slow), "producer_fenced");
  assertMatch(await slow.catch(({ message }) => message), /raise timeoutMs/);
  const late = world.client.transaction(async (transaction) => {
    await Promise.all(queueLarge(transaction));
    await sleep(world.client.clock, 5_000);
    await transaction.produce("out", { value: "late" });
  }, options);
  assertEquals(await world.outcome(late), "producer_fenced");
  assertMatch(await late.catch(({ message }) => message), /raise timeoutMs/);
  assertEquals(await world.write("next", options), "committed");
  assertEquals(await world.output(), ["next"]);
});

Deno.test("a commit whose retry is refused has an unknown outcome", async () => {
  const world = await World.start();
  const successor = world.newClient();
  let attempts = 0;
  world.intercept(endTransactionMethod.name, async (send) => {
    const response = await send();
    if (attempts++ > 0) return response;
    await successor.transaction((one) => one.produce("out", { value: "new" }), NAMED);
    throw NO_ANSWER;
  });
  assertEquals(await world.write("payment", NAMED), "outcome_unknown");
  assertEquals(await world.write("zombie", NAMED), "producer_fenced");
  assertEquals(await world.output(), ["payment", "new"]);
});

Deno.test("after a commit without any answer the client continues under its id", async () => {
  const world = await World.start();
  let isDeaf = true;
  world.intercept(endTransactionMethod.name, async (send) => {
    const response = await send();
    if (isDeaf) throw NO_ANSWER;
    return response;
  });
  assertEquals(await world.write("first", NAMED), "outcome_unknown");
  isDeaf = false;
  assertEquals(await world.write("second", NAMED), "committed");
  assertEquals(await world.output(), ["first", "second"]);
});

Deno.test("a commit that is certainly refused reports the refusal", async () => {
  const world = await World.start();
  const refusal = new TrilogError("not_authorized", "Cannot commit: the permission is revoked");
  world.intercept(endTransactionMethod.name, () => Promise.reject(refusal));
  assertEquals(await world.write("refused", NAMED), "not_authorized");
});

Deno.test("a transaction that fails before its commit does not have an unknown outcome", async () => {
  const world = await World.start();
  world.intercept(produceMethod.name, (send) => send().then(() => Promise.reject(NO_ANSWER)));
  assertEquals(await world.write("stored", {}), "unavailable");
  assertEquals(await world.output(), []);
});

Deno.test("overlapping transactions of one consumer commit no offset of each other", async () => {
  const world = await World.start();
  const consumer = await world.consumerOf(["a", "b"]);
  assertEquals([await world.nextOffset(consumer), await world.nextOffset(consumer)], [0, 1]);
  const first = world.client.transaction((one) => one.produce("out", { value: "a" }), { consumer });
  const second = world.client.transaction(() => Promise.reject(GIVES_UP), { consumer });
  const outcomes = await Promise.all([outcomeOf(second), world.outcome(first)]);
  assertEquals(outcomes, ["invalid_argument", "invalid_argument"]);
  assertEquals(await world.output(), []);
  assertEquals(await world.nextOffset(consumer), 0);
});

Deno.test("only the message that was delivered during a commit is redelivered when its own transaction aborts", async () => {
  const world = await World.start();
  const consumer = await world.consumerOf(["a", "b"]);
  let isCommitting = false;
  world.intercept(endTransactionMethod.name, (send) => {
    isCommitting = true;
    return sleep(world.client.clock, 500).then(send);
  });
  assertEquals(await world.nextOffset(consumer), 0);
  const first = world.client.transaction((one) => one.produce("out", { value: "a" }), { consumer });
  await world.cluster.until("the first transaction commits", () => isCommitting);
  assertEquals(await world.nextOffset(consumer), 1);
  let wasCalled = false;
  const second = world.client.transaction(() => {
    wasCalled = true;
    return Promise.reject(GIVES_UP);
  }, { consumer });
  assertEquals(await world.outcome(second), GIVES_UP.code);
  assert(wasCalled, "the second transaction runs after the first");
  assertEquals(await world.outcome(first), "committed");
  assertEquals(await world.nextOffset(consumer), 1);
});
