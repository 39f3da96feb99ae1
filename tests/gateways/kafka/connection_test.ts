/**
 * These tests check the idle timeout, the backpressure and the memory accounting of a Kafka
 * connection.
 */

import { assertEquals, assertRejects } from "@std/assert";
import { AppendQueue } from "../../../lib/base/load/append_queue.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { KafkaConnection } from "../../../lib/gateways/kafka/connection.ts";
import { Dispatcher } from "../../../lib/gateways/kafka/dispatcher.ts";
import { UnreadResponses } from "../../../lib/gateways/kafka/fetch/fetching.ts";
import { writeRequest } from "../../../lib/gateways/kafka/wire/frames.ts";
import { ProduceOrder } from "../../../lib/gateways/kafka/time_slicing.ts";
import { sleep } from "../../../tools/harness/waiting.ts";
import { VirtualClock } from "../../support/virtual_time.ts";
import { heldMemory } from "../../support/memory.ts";
import { eventually } from "../../support/real_time.ts";
import { produceRequest } from "./client.ts";
import { PEER } from "./peer.ts";

const NEVER = new Promise<never>(() => {});
const HEADER = { version: 7, correlationId: 1, clientId: null };
const PRODUCE = writeRequest("Produce", HEADER, { acks: 1, timeoutMs: 1, topicData: [] });

/** A clock that never advances, so that all possible work is done before the next timer fires. */
const FROZEN_CLOCK = { monotonicMs: () => 0, nextTurn: () => {} };

interface Setup {
  readonly order?: ProduceOrder;
  readonly request?: Uint8Array;
  /** The number of requests that the server answers. The default is 0. */
  readonly responses?: number;
}

/**
 * Connects a client that sends `requests` requests at once, sends nothing afterwards, and reads no
 * responses.
 */
function connect(
  requests: number,
  { order = new ProduceOrder(FROZEN_CLOCK, PEER.signal), request = PRODUCE, responses = 0 }: Setup =
    {},
) {
  const clock = new VirtualClock();
  let begun = 0;
  let heldBytes = 0;
  const dispatcher = new Dispatcher({
    Produce: async (_, { peer }) => {
      await peer.order.run([() => begun += 1]);
      return begun <= responses ? { responses: [] } : await NEVER;
    },
  });
  let left = requests;
  let rest = request;
  const socket = {
    read(into: Uint8Array) {
      if (left === 0) return NEVER;
      const part = rest.subarray(0, into.length);
      into.set(part);
      rest = rest.subarray(part.length);
      if (rest.length === 0) {
        left -= 1;
        rest = request;
      }
      return Promise.resolve(part.length);
    },
    write: () => NEVER,
  };
  const loop = { isLate: false };
  const appends = new AppendQueue(clock, loop);
  const connection = new KafkaConnection({
    appends,
    socket,
    firstBytes: new Uint8Array(0),
    clock,
    dispatcher,
    peer: { ...PEER, order },
    unreadResponses: new UnreadResponses(),
    hold: (bytes) => heldBytes = bytes,
  });
  return {
    clock,
    loop,
    appends,
    served: connection.serve(),
    begun: () => begun,
    heldBytes: () => heldBytes,
  };
}

Deno.test("a client that sends no request for ten minutes is disconnected", async () => {
  const { clock, served } = connect(0);
  const startMs = clock.monotonicMs();
  await assertRejects(() => clock.settle(served), TrilogError, "idle");
  assertEquals(clock.monotonicMs() - startMs, 600_000);
});

Deno.test("no more requests are read while 64 requests of a connection are pending", async () => {
  const { begun } = connect(100);
  await sleep(20);
  assertEquals(begun(), 64);
});

Deno.test("an overloaded server delays Produce requests one by one, and refuses none", async () => {
  const { clock, loop, appends, begun } = connect(3);
  loop.isLate = true;
  while (appends.refuseAtEntry() === null) appends.run({ start: () => NEVER });
  for (const count of [0, 1, 2, 3]) {
    await clock.run(450);
    assertEquals(begun(), count);
  }
});

Deno.test("no more is read while the batches of a request are waiting to start", async () => {
  let nowMs = 0;
  const turns: (() => void)[] = [];
  // Each reading of this clock advances it by more than one time slice.
  const clock = {
    monotonicMs: () => nowMs += 20,
    nextTurn: (run: () => void, withInput = false) => void (withInput && turns.push(run)),
  };
  const order = new ProduceOrder(clock, PEER.signal);
  const { begun, heldBytes } = connect(10, { order });
  await sleep(5);
  const length = PRODUCE.length - 4;
  assertEquals([begun(), turns.length, heldBytes()], [1, 1, length], "it counts as held");
  turns[0]();
  await sleep(5);
  assertEquals([begun(), turns.length, heldBytes()], [2, 2, length], "then comes the next one");
});

Deno.test("batches are not delayed by the work of earlier event-loop turns", async () => {
  let nowMs = 0;
  let pauses = 0;
  const clock = {
    monotonicMs: () => nowMs,
    nextTurn: (run: () => void, withInput = false) => {
      pauses += Number(withInput);
      setImmediate(run);
    },
  };
  const order = new ProduceOrder(clock, PEER.signal);
  const work = () => nowMs += 6;
  for (let at = 0; at < 10; at += 1) {
    await order.run([work]);
    await sleep(1);
  }
  assertEquals(pauses, 0);
  for (let at = 0; at < 10; at += 1) await order.run([work]);
  assertEquals(pauses, 4);
});

Deno.test("batches that are being stored do not count towards a client's memory use", async () => {
  const { begun, heldBytes } = connect(10, { responses: 1 });
  await sleep(5);
  // The only response occupies a writer's initial buffer.
  assertEquals([begun(), heldBytes()], [10, 512], "many clients are answered in the same turn");
});

Deno.test("attack: Kafka clients that leave one response unread make the broker retain all their batches", async () => {
  const request = writeRequest("Produce", HEADER, produceRequest(new Uint8Array(2 ** 20), 1));
  const clients = Array.from({ length: 50 }, () => connect(6, { request, responses: 6 }));
  await eventually("all are read", () => clients.every(({ begun }) => begun() === 6));
  await eventually("they hold little", () => heldMemory().buffersBytes < 200 * 2 ** 20);
});
