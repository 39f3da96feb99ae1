/** These tests check fetch sessions (KIP-227) against real brokers. */

import { assert, assertEquals, assertNotEquals } from "@std/assert";
import { Prng } from "../../../lib/base/prng.ts";
import { readBatchHeader } from "../../../lib/protocol/batch/batch_header.ts";
import { batchesIn } from "../../../lib/protocol/batch/batch_reader.ts";
import { Dispatcher } from "../../../lib/gateways/kafka/dispatcher.ts";
import { kafkaError } from "../../../lib/gateways/kafka/wire/error_codes.ts";
import { EXAMINE_ALL_MS } from "../../../lib/gateways/kafka/fetch/fetch_session.ts";
import {
  EVICTABLE_AFTER_MS,
  FetchSessions,
} from "../../../lib/gateways/kafka/fetch/fetch_sessions.ts";
import { fetchHandler, UnreadResponses } from "../../../lib/gateways/kafka/fetch/fetching.ts";
import { topicIdOf } from "../../../lib/gateways/kafka/cluster/topic_ids.ts";
import { before } from "../../consensus/storage/hooks.ts";
import { VirtualClock } from "../../support/virtual_time.ts";
import { CLUSTER } from "../../broker/cluster.ts";
import { batchOf, batchOfBytes } from "../../partition/support.ts";
import { fetchRequest } from "./client.ts";
import { dispatch, PEER } from "./peer.ts";
import { KafkaWorld, withClient } from "./world.ts";

const TOPICS = ["a", "b", "c"];
const groupOf = (topic: string) => `p/${TOPICS.indexOf(topic) + 1}/0`;
const idOf = (topic: string) => topicIdOf(CLUSTER, groupOf(topic));
const LONG_WAIT = { maxWaitMs: 20_000 };

/** A consumer with one session at `b1`. Each topic has one partition. */
class Consumer {
  sessionId = 0;
  sessionEpoch = 0;
  version = 12;
  readonly forbidden = new Set<string>();
  /** The number of times that the broker has looked up a partition. */
  lookups = 0;
  readonly connection = new AbortController();
  private readonly dispatcher: Dispatcher;
  private readonly peer = {
    ...PEER,
    signal: this.connection.signal,
    allows: (_: string, topic: string) => !this.forbidden.has(topic),
  };

  constructor(world: KafkaWorld) {
    const host = world.hostOf("b1");
    before(host, "served", () => this.lookups += 1);
    this.dispatcher = new Dispatcher({ Fetch: fetchHandler(host, new UnreadResponses()) });
  }

  /**
   * Returns the request's error code, or for each partition of the response its error code or the
   * base offsets of its batches.
   */
  async fetch(offsets: Record<string, number> = {}, { forget = [] as string[], ...options } = {}) {
    const { sessionId, sessionEpoch, version } = this;
    const keyOf = (topic: string) => version < 13 ? { topic } : { topicId: idOf(topic) };
    const response = await dispatch(this.dispatcher, "Fetch", version, {
      ...fetchRequest(0, { sessionId, sessionEpoch, ...options }),
      topics: Object.entries(offsets).map(([topic, offset]) => ({
        ...keyOf(topic),
        partitions: fetchRequest(offset).topics[0].partitions,
      })),
      forgottenTopicsData: forget.map((topic) => ({ ...keyOf(topic), partitions: [0] })),
    }, this.peer);
    if (response.errorCode !== kafkaError.none) return response.errorCode;
    this.sessionId = response.sessionId;
    this.sessionEpoch += 1;
    return Object.fromEntries(response.responses.map(({ topic, topicId, partitions: [one] }) => [
      topic || TOPICS.find((name) => idOf(name) === topicId),
      one.errorCode ||
      [...batchesIn(one.records!)].map((batch) => readBatchHeader(batch).baseOffset),
    ]));
  }
}

type Write = (topic: string, batch?: Uint8Array) => Promise<unknown>;

/** Declares a test whose consumer has opened a session with all topics, once by name and by id. */
function test(name: string, run: (consumer: Consumer, write: Write, world: KafkaWorld) => unknown) {
  Deno.test(name, async () => {
    for (const version of [12, 18]) {
      await using world = await KafkaWorld.start(1);
      for (const topic of TOPICS) await world.found(groupOf(topic), topic);
      const consumer = Object.assign(new Consumer(world), { version });
      assertEquals(await consumer.fetch({ a: 0, b: 0, c: 0 }), { a: [], b: [], c: [] });
      assertNotEquals(consumer.sessionId, 0);
      const write: Write = (topic, batch = batchOf(1)) =>
        world.brokers.produce("b1", batch, groupOf(topic));
      await run(consumer, write, world);
    }
  });
}

test("a fetch in a session examines and returns only what has changed", async (consumer, write) => {
  consumer.lookups = 0;
  assertEquals([await consumer.fetch(), consumer.lookups], [{}, 0]);
  await write("b");
  assertEquals([await consumer.fetch(), consumer.lookups], [{ b: [0] }, 1]);
  assertEquals(await consumer.fetch(), { b: [0] }, "the consumer has not advanced");
  assertEquals(await consumer.fetch({ b: 1 }), {});
  assertEquals(await consumer.fetch({ b: 0 }), { b: [0] }, "the consumer seeks back");
});

test("a waiting fetch collects its minimum bytes from any partitions", async (consumer, write) => {
  const waiting = consumer.fetch({}, { ...LONG_WAIT, minBytes: 1_500 });
  await write("c", batchOfBytes(1_000));
  await write("a", batchOfBytes(1_000));
  assertEquals(await waiting, { c: [0], a: [0] });
});

test("a forgotten partition is left out until it is listed again", async (consumer, write) => {
  await write("a");
  assertEquals(await consumer.fetch({}, { forget: ["a", "b"] }), {});
  await write("b");
  assertEquals(await consumer.fetch({}, { forget: ["a"] }), {});
  assertEquals(await consumer.fetch({ a: 1, b: 0 }), { a: [], b: [0] });
});

test("a session ends at once when it forgets its last partition", async (consumer, _, world) => {
  const { clock } = world.brokers;
  const startMs = clock.monotonicMs();
  assertEquals(await consumer.fetch({}, { ...LONG_WAIT, forget: TOPICS }), {});
  assertEquals([consumer.sessionId, clock.monotonicMs()], [0, startMs]);
});

test("partitions take turns if a response has room for only one", async (consumer, write) => {
  for (const topic of [...TOPICS, ...TOPICS]) await write(topic);
  const fetch = (offsets = {}) => consumer.fetch(offsets, { maxBytes: 1 });
  assertEquals(await fetch(), { a: [0], b: [], c: [] }, "all three have a new end offset");
  assertEquals(await fetch({ a: 1 }), { b: [0] });
  assertEquals(await fetch({ b: 1 }), { c: [0] });
  assertEquals(await fetch({ c: 1 }), { a: [1] });
});

Deno.test("a topic with several partitions leaves other topics their turn", async () => {
  await using world = await KafkaWorld.start(1);
  const { brokers } = world;
  const replicas = brokers.ids("b1");
  const placed = [["a", 0, "p/1/0"], ["a", 1, "p/1/1"], ["b", 0, "p/2/0"]] as const;
  for (const [topic, partition, id] of placed) {
    brokers.managers.assign(id, { topic, partition, replicas, initialMembers: replicas });
    await brokers.waitForLeader("b1", id);
    await brokers.produce("b1", batchOf(1), id);
  }
  using client = await world.client("b1");
  const listed = [{ topic: "a", partitions: [0, 1] }, { topic: "b" }]
    .flatMap((options) => fetchRequest(0, options).topics);
  const served = [];
  let sessionId = 0;
  for (let sessionEpoch = 0; sessionEpoch < 6; sessionEpoch += 1) {
    const response = await client.ask("Fetch", 12, {
      ...fetchRequest(0, { sessionId, sessionEpoch, maxBytes: 1 }),
      topics: sessionEpoch === 0 ? listed : [],
    });
    ({ sessionId } = response);
    for (const { topic, partitions } of response.responses) {
      for (const one of partitions) {
        if (one.records?.length) served.push(topic + one.partitionIndex);
      }
    }
  }
  assertEquals(served, ["a0", "a1", "b0", "a0", "a1", "b0"]);
});

test("an error ends the wait, and is repeated while it lasts", async (consumer) => {
  const failed = { a: kafkaError.offsetOutOfRange };
  assertEquals(await consumer.fetch({ a: 5 }, LONG_WAIT), failed);
  assertEquals(await consumer.fetch({}, LONG_WAIT), failed);
  assertEquals(await consumer.fetch({ a: 0 }), { a: [] });
});

test("a closed replica ends the wait of a session", async (consumer, _, { brokers }) => {
  const waiting = consumer.fetch({}, LONG_WAIT);
  const startMs = brokers.clock.monotonicMs();
  await brokers.run(10);
  brokers.partition("b1", groupOf("b"))!.close();
  assertEquals(await waiting, { b: kafkaError.notLeaderOrFollower });
  assert(brokers.clock.monotonicMs() - startMs < LONG_WAIT.maxWaitMs);
});

test("a session does not outlast a permission", async (consumer, write, world) => {
  const refused = kafkaError.topicAuthorizationFailed;
  const waiting = consumer.fetch({}, LONG_WAIT);
  await world.brokers.run(10);
  consumer.forbidden.add("a").add("b");
  await write("a");
  assertEquals(await waiting, { a: refused });
  await world.brokers.run(EXAMINE_ALL_MS);
  assertEquals(await consumer.fetch(), { a: refused, b: refused }, "b has no new message");
  consumer.forbidden.clear();
  assertEquals(await consumer.fetch(), { a: [0], b: [] });
});

test("a request must have the session's id, epoch and kind of topic key", async (consumer) => {
  const { sessionId, version } = consumer;
  const { invalidFetchSessionEpoch, fetchSessionIdNotFound, fetchSessionTopicIdError } = kafkaError;
  assertEquals(await consumer.fetch({}, { sessionEpoch: 2 }), invalidFetchSessionEpoch);
  assertEquals(await consumer.fetch({}, { sessionId: sessionId ^ 1 }), fetchSessionIdNotFound);
  consumer.version = version === 12 ? 13 : 12;
  assertEquals(await consumer.fetch(), fetchSessionTopicIdError);
  consumer.version = version;
  assertEquals(await consumer.fetch(), {});
  assertEquals(await consumer.fetch({}, { sessionEpoch: 1 }), invalidFetchSessionEpoch);
  assertEquals(await consumer.fetch({ a: 0 }, { sessionEpoch: -1 }), { a: [] });
  assertEquals(consumer.sessionId, 0);
  assertEquals(await consumer.fetch({}, { sessionId, sessionEpoch: 2 }), fetchSessionIdNotFound);
});

test("a closed connection stops watching its partitions", async (consumer, _, { brokers }) => {
  const waiterCounts = () =>
    TOPICS.map((topic) => brokers.partition("b1", groupOf(topic))!.changes["waiters"].size);
  await consumer.fetch({ a: 0, b: 0 }, { sessionEpoch: 0 });
  assertEquals(waiterCounts(), [1, 1, 0], "a new session replaces the old one");
  const waiting = consumer.fetch({ a: 0 }, { ...LONG_WAIT, sessionEpoch: 1 });
  consumer.connection.abort();
  await waiting;
  assertEquals(waiterCounts(), [0, 0, 0]);
});

Deno.test("a change of leader ends the wait of a session", async () => {
  await using world = await KafkaWorld.start(3);
  const { brokers } = world;
  const consumer = new Consumer(world);
  assertEquals(await consumer.fetch({ g: 0 }), { g: [] });
  const waiting = consumer.fetch({}, LONG_WAIT);
  brokers.partition("b1")!.replica.transferLeadership(brokers.id("b2"));
  assertEquals(await waiting, { g: kafkaError.notLeaderOrFollower });
});

withClient.test("another connection can neither use nor close a session", async (client, world) => {
  using other = await world.client("b1");
  const { sessionId } = await client.ask("Fetch", 7, fetchRequest(0, { sessionEpoch: 0 }));
  const codeOf = async (sender: typeof client, sessionEpoch: number) =>
    (await sender.ask("Fetch", 7, fetchRequest(0, { sessionId, sessionEpoch }))).errorCode;
  assertEquals(await codeOf(other, 1), kafkaError.fetchSessionIdNotFound);
  assertEquals(await codeOf(other, -1), kafkaError.none);
  assertEquals(await codeOf(client, 1), kafkaError.none);
});

Deno.test("sessions are limited, and only unused ones are evicted", async () => {
  const clock = new VirtualClock();
  const sessions = new FetchSessions(clock, new Prng(1), {
    entriesPerFetchSession: 6,
    entriesOfAllFetchSessions: 10,
  });
  const [first, second, third] = [1, 2, 3].map(() => ({ ...PEER }));
  // A topic with four partitions takes five entries.
  const resolve = (peer: typeof PEER, partitions: number[], session?: FetchSessionKey) => {
    const key = { sessionId: session?.id ?? 0, sessionEpoch: session?.epoch ?? 0 };
    const request = { ...fetchRequest(0, { partitions, ...key }), forgottenTopicsData: [] };
    return sessions.resolve(request, { peer, version: 12 });
  };
  const notFound = kafkaError.fetchSessionIdNotFound;
  assertEquals(resolve(first, [0, 1, 2, 3, 4, 5]), null, "it is too large");
  const [used, unused] = [first, second].map((peer) => resolve(peer, [0, 1, 2, 3]));
  assertEquals(resolve(third, [0]), null, "there is no room");
  await clock.runTo(EVICTABLE_AFTER_MS);
  used.epoch = 2 ** 31 - 1;
  assert(resolve(first, [0], used) === used);
  assertEquals(used.epoch, 1, "the epoch wraps around");
  const added = resolve(third, [0]);
  assert(added !== null);
  assertEquals(resolve(second, [], unused), notFound);
  assertEquals(resolve(first, [4, 5], used), notFound, "it has grown too large");
  assert(resolve(second, [0, 1, 2, 3, 4]) !== null, "its room is free again");
  assertEquals(resolve(third, [1, 2, 3], added), notFound, "it has grown beyond the total");
});

Deno.test("a user that has filled the sessions gives way to users with fewer entries", () => {
  const sessions = new FetchSessions(new VirtualClock(), new Prng(1), {
    entriesPerFetchSession: 6,
    entriesOfAllFetchSessions: 15,
  });
  const opens = (name: string, partitions: number[]) => {
    const peer = { ...PEER, login: { principal: { kind: "user", name } } };
    const key = { sessionId: 0, sessionEpoch: 0 };
    const request = { ...fetchRequest(0, { partitions, ...key }), forgottenTopicsData: [] };
    return sessions.resolve(request, { peer, version: 12 }) !== null;
  };
  const five = [0, 1, 2, 3];
  assertEquals([1, 2, 3, 4].map(() => opens("greedy", five)), [true, true, true, false]);
  assert(opens("shop", [0]));
  assert(!opens("greedy", five), "it does not get its room back");
  assert(opens("shop", five));
  assert(!opens("shop", five), "it would have more than the other user");
});

interface FetchSessionKey {
  readonly id: number;
  readonly epoch: number;
}
