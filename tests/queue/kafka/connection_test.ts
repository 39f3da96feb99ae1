import { assertEquals, assertRejects } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { KafkaConnection } from "../../../lib/queue/kafka/connection.ts";
import { Dispatcher } from "../../../lib/queue/kafka/dispatcher.ts";
import { UnreadAnswers } from "../../../lib/queue/kafka/fetching.ts";
import { writeRequest } from "../../../lib/queue/kafka/frames.ts";
import { ProduceOrder } from "../../../lib/queue/kafka/parts.ts";
import { sleep } from "../../e2e/waiting.ts";
import { VirtualClock } from "../../virtual_time.ts";
import { heldMemory } from "../../memory.ts";
import { eventually } from "../../real_time.ts";
import { produceRequest } from "./client.ts";
import { PEER } from "./peer.ts";

const NEVER = new Promise<never>(() => {});
const HEADER = { version: 7, correlationId: 1, clientId: null };
const PRODUCE = writeRequest("Produce", HEADER, { acks: 1, timeoutMs: 1, topicData: [] });

/** No work takes time by it, so all that can be done is done before the next timer. */
const STILL = { monotonicMs: () => 0, nextTurn: () => {} };

interface Setup {
  readonly order?: ProduceOrder;
  readonly request?: Uint8Array;
  /** Requests that the server answers; none by default. */
  readonly answers?: number;
}

/** A client that sends `requests` at once and nothing later, and reads no answer. */
function connect(
  requests: number,
  { order = new ProduceOrder(STILL, PEER.signal), request = PRODUCE, answers = 0 }: Setup = {},
) {
  const clock = new VirtualClock();
  let begun = 0;
  let heldBytes = 0;
  const dispatcher = new Dispatcher({
    Produce: async (_, { peer }) => {
      await peer.order.run([() => begun += 1]);
      return begun <= answers ? { responses: [] } : await NEVER;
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
  const connection = new KafkaConnection({
    socket,
    firstBytes: new Uint8Array(0),
    clock,
    dispatcher,
    peer: { ...PEER, order },
    unread: new UnreadAnswers(),
    hold: (bytes) => heldBytes = bytes,
  });
  return { clock, served: connection.serve(), begun: () => begun, heldBytes: () => heldBytes };
}

Deno.test("a client that asks for nothing for ten minutes is disconnected", async () => {
  const { clock, served } = connect(0);
  const startMs = clock.monotonicMs();
  await assertRejects(() => clock.settle(served), TrilogError, "idle");
  assertEquals(clock.monotonicMs() - startMs, 600_000);
});

Deno.test("no more requests are read while 64 of a connection wait for their answers", async () => {
  const { begun } = connect(100);
  await sleep(20);
  assertEquals(begun(), 64);
});

Deno.test("no more is read while the batches of a request wait for their turn", async () => {
  let nowMs = 0;
  const turns: (() => void)[] = [];
  // Each look at this clock comes after the time of a turn.
  const clock = {
    monotonicMs: () => nowMs += 20,
    nextTurn: (run: () => void, withInput = false) => void (withInput && turns.push(run)),
  };
  const order = new ProduceOrder(clock, PEER.signal);
  const { begun, heldBytes } = connect(10, { order });
  await sleep(5);
  const length = PRODUCE.length - 4;
  assertEquals([begun(), turns.length, heldBytes()], [0, 1, length], "it counts as held");
  turns[0]();
  await sleep(5);
  assertEquals([begun(), turns.length, heldBytes()], [1, 2, length], "then comes the next one");
});

Deno.test("batches do not wait because of those that came in earlier turns", async () => {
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

Deno.test("batches that are stored for a client do not count as what it holds", async () => {
  const { begun, heldBytes } = connect(10, { answers: 1 });
  await sleep(5);
  // Its one answer lies in a writer's first buffer.
  assertEquals([begun(), heldBytes()], [10, 512], "many clients are answered in the same turn");
});

Deno.test("attack: Kafka clients that do not read one answer have the broker keep all their batches", async () => {
  const request = writeRequest("Produce", HEADER, produceRequest(new Uint8Array(2 ** 20), 1));
  const clients = Array.from({ length: 50 }, () => connect(6, { request, answers: 6 }));
  await eventually("all are read", () => clients.every(({ begun }) => begun() === 6));
  await eventually("they hold little", () => heldMemory().buffersBytes < 200 * 2 ** 20);
});
