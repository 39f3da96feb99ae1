/**
 * These tests check that hostile Kafka clients cannot exhaust a broker's memory or processor time.
 */

import { assert, assertEquals } from "@std/assert";
import { limits } from "../../../lib/base/limits.ts";
import { concatBytes, viewOf } from "../../../lib/base/encoding/bytes.ts";
import { kafkaError } from "../../../lib/gateways/kafka/wire/error_codes.ts";
import { writeRequest } from "../../../lib/gateways/kafka/wire/frames.ts";
import { collectGarbage, heldMemory } from "../../support/memory.ts";
import { batchWith } from "../../protocol/batch/support.ts";
import { root } from "../../manager/metadata/fixture.ts";
import { batchOf, batchOfBytes } from "../../partition/support.ts";
import { REAL } from "../../broker/cluster.ts";
import { fetchRequest } from "./client.ts";
import { KafkaWorld } from "./world.ts";
import { processorMs } from "../../support/processor_time.ts";
import { eventually } from "../../support/real_time.ts";

const HEADER = { version: 11, correlationId: 1, clientId: null };

async function connect(address: string): Promise<Deno.TcpConn> {
  const [hostname, port] = address.split(":");
  return await Deno.connect({ hostname, port: Number(port) });
}

async function send(socket: Deno.TcpConn, bytes: Uint8Array): Promise<void> {
  for (let rest = bytes; rest.length > 0;) rest = rest.subarray(await socket.write(rest));
}

/** Returns a request of the given length without its last byte. */
function unfinished(length: number): Uint8Array {
  const bytes = new Uint8Array(length);
  viewOf(bytes).setUint32(0, length);
  bytes.set([0, 3, 0, 1], 4);
  return bytes.subarray(0, length - 1);
}

/**
 * Sends `bytes`, one large request, from many clients. The broker must disconnect the clients that
 * use too much memory.
 */
async function flood(world: KafkaWorld, bytes: Uint8Array): Promise<void> {
  const { address } = world.brokers.get("b1").broker;
  const length = limits.kafkaRequestBytes;
  const count = Math.ceil(2 * limits.clientsBufferBytes / length);
  const sockets: Deno.TcpConn[] = [];
  let closed = 0;
  for (let at = 0; at < count; at += 1) {
    const socket = await connect(address);
    sockets.push(socket);
    await send(socket, bytes).catch(() => {});
    const over = () => closed += 1;
    void socket.read(new Uint8Array(1)).then(over, over);
  }
  await eventually(
    "enough of them to be dropped",
    () => (count - closed) * length <= limits.clientsBufferBytes * 17 / 16,
  );
  assert(closed < count, "those that hold little stay");
  {
    using client = await world.client("b1");
    assertEquals((await client.ask("ApiVersions", 0, {})).errorCode, kafkaError.none);
  }
  for (const socket of sockets) socket.close();
}

Deno.test("attack: Kafka clients with unfinished requests fill the memory of a broker", async () => {
  await using world = await KafkaWorld.start(1, REAL);
  await flood(world, unfinished(limits.kafkaRequestBytes));
});

Deno.test("attack: Kafka clients that queue requests behind a waiting one fill the memory of a broker", async () => {
  await using world = await KafkaWorld.start(1, REAL);
  const waits = writeRequest(
    "Fetch",
    HEADER,
    fetchRequest(0, { maxWaitMs: 60_000, maxBytes: 1_000 }),
  );
  const large = unfinished(limits.kafkaRequestBytes);
  // Five more bytes complete the large request.
  await flood(world, concatBytes([waits, large, new Uint8Array(5)]));
});

Deno.test("attack: Kafka clients that have not logged in send large requests", async () => {
  await using world = await KafkaWorld.start(1, REAL);
  world.brokers.managers.users = [root];
  world.brokers.managers.usersVersion = 2;
  const { broker } = world.brokers.get("b1");
  await eventually("the users", () => broker.access.required);
  const socket = await connect(broker.address);
  await send(socket, unfinished(limits.kafkaLoginBytes + 5).subarray(0, 8));
  assertEquals(await socket.read(new Uint8Array(1)), null);
  socket.close();
});

/** Produces `count` messages of the maximum size. */
async function fill(world: KafkaWorld, count: number): Promise<void> {
  using client = await world.client("b1");
  const batch = batchOfBytes(limits.messageBytes - 1);
  for (let at = 0; at < count; at += 1) await client.produce(batch);
}

Deno.test("attack: Kafka clients that wait for more data than exists fill the memory of a broker", async () => {
  await using world = await KafkaWorld.start(1, REAL);
  await fill(world, 3);
  const maximum = { minBytes: 2 ** 30, maxBytes: 2 ** 30 };
  const waits = writeRequest("Fetch", HEADER, fetchRequest(0, { ...maximum, maxWaitMs: 60_000 }));
  const { address } = world.brokers.get("b1").broker;
  const sockets: Deno.TcpConn[] = [];
  for (let at = 0; at < 250; at += 1) {
    sockets.push(await connect(address));
    await send(sockets[at], waits);
  }
  {
    using client = await world.client("b1");
    const [{ records }] = await client.fetch(0, { ...maximum, maxWaitMs: 200 });
    assert(records!.length > 2 * limits.messageBytes, "all that there is, when the time is over");
  }
  await eventually("they hold little", () => heldMemory().buffersBytes < 500 * 1024 * 1024);
  for (const socket of sockets) socket.close();
});

Deno.test("attack: Kafka clients that read no responses fill the memory of a broker", async () => {
  await using world = await KafkaWorld.start(1, REAL);
  const { address } = world.brokers.get("b1").broker;
  await fill(world, 10);
  const all = fetchRequest(0, { maxBytes: 2 * limits.peerFrameBytes });
  const request = writeRequest("Fetch", HEADER, all);
  const sockets: Deno.TcpConn[] = [];
  const answerBytes = async () => {
    const socket = await connect(address);
    sockets.push(socket);
    await send(socket, request);
    const length = new Uint8Array(4);
    assertEquals(await socket.read(length), 4);
    return viewOf(length).getUint32(0);
  };
  assert(await answerBytes() > 2 * limits.messageBytes);
  // The kernel buffers a few megabytes per connection, and the rest stays in the broker.
  for (let at = 0; at < 20; at += 1) {
    const socket = await connect(address);
    sockets.push(socket);
    for (let count = 0; count < 8; count += 1) await send(socket, request);
  }
  // From now on a fetch returns one batch at a time, so clients can still make progress.
  await eventually("small answers", async () => {
    const bytes = await answerBytes();
    return (bytes > limits.messageBytes && bytes < 1.5 * limits.messageBytes);
  });
  for (const socket of sockets) socket.close();
});

/** Runs a request, and fails if it blocked the event loop for most of its duration. */
async function assertYields<T>(request: () => Promise<T>): Promise<T> {
  // Collect garbage first, because collecting that of earlier tests would take as long as the
  // request.
  collectGarbage();
  const startMs = processorMs();
  let longestMs = 0;
  let turnMs = startMs;
  const turns = setInterval(() => {
    longestMs = Math.max(longestMs, processorMs() - turnMs);
    turnMs = processorMs();
  }, 1);
  const response = await request();
  clearInterval(turns);
  const tookMs = processorMs() - startMs;
  assert(longestMs < tookMs / 2, `${longestMs} of ${tookMs} ms without other work`);
  return response;
}

Deno.test("attack: one request makes a broker look up dozens of timestamps at once", async () => {
  await using world = await KafkaWorld.start(1, REAL);
  using client = await world.client("b1");
  await client.produce(batchOf(9_000, {}, 5_000));
  const partitions = Array.from({ length: 60 }, () => ({ partitionIndex: 0, timestamp: 13_000 }));
  const request = { topics: [{ name: "g", partitions }] };
  const { topics } = await assertYields(() => client.ask("ListOffsets", 4, request));
  assert(topics[0].partitions.every(({ offset }) => offset === 8_000));
});

Deno.test("attack: one request has hundreds of small batches that are slow to process", async () => {
  await using world = await KafkaWorld.start(1, REAL);
  using client = await world.client("b1");
  const value = new Uint8Array(limits.messageBytes - 1);
  const records = [batchWith([{ value }], { compression: "zstd" }).slice()];
  const partitionData = Array.from({ length: 200 }, () => ({ index: 0, records }));
  const topicData = [{ name: "g", partitionData }];
  const request = { acks: -1, timeoutMs: 5_000, topicData };
  const { responses } = await assertYields(() => client.ask("Produce", 7, request));
  const offsets = responses[0].partitionResponses.map(({ baseOffset }) => baseOffset);
  assertEquals(offsets, Array.from({ length: 200 }, (_, at) => at));
});

Deno.test("attack: one request asks for thousands of partitions that do not exist", async () => {
  await using world = await KafkaWorld.start(1, REAL);
  using client = await world.client("b1");
  const partitions = Array.from({ length: 10_000 }, (_, at) => at + 1);
  const responses = await assertYields(() => client.fetch(0, { maxBytes: 1_000, partitions }));
  assert(responses.every(({ errorCode }) => errorCode === kafkaError.unknownTopicOrPartition));
});

Deno.test("attack: a partition that is fetched thousands of times in one request", async () => {
  await using world = await KafkaWorld.start(1, REAL);
  using client = await world.client("b1");
  const partitions = Array(5_000).fill(0);
  const responses = await client.fetch(0, { maxWaitMs: 60_000, maxBytes: 1_000, partitions });
  assertEquals([...new Set(responses.map(({ errorCode }) => errorCode))], [
    kafkaError.none,
    kafkaError.invalidRequest,
  ]);
});
