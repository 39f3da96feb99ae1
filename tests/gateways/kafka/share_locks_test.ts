/**
 * These tests check Kafka's share group APIs against the coordinator of a work group, in virtual
 * time.
 */

import { assert, assertEquals } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { kafkaError } from "../../../lib/gateways/kafka/wire/error_codes.ts";
import type { GroupsHost } from "../../../lib/gateways/kafka/groups/host.ts";
import { shareHandlers } from "../../../lib/gateways/kafka/share_groups/share.ts";
import { ShareSessions } from "../../../lib/gateways/kafka/share_groups/share_sessions.ts";
import {
  changeShareGroup,
  describeShareGroup,
} from "../../../lib/gateways/kafka/share_groups/share_settings.ts";
import { NO_FIELDS } from "../../../lib/client/workflows/step_requests.ts";
import {
  UNCHANGED_SETTINGS,
  workMethod,
  type WorkRequest,
} from "../../../lib/protocol/jobs/work.ts";
import { resultOf, TAKE, WorkWorld } from "../../coordinator/jobs/work_world.ts";
import { PEER } from "./peer.ts";

const ACCEPT = 1;
const RELEASE = 2;
const RENEW = 4;
/** A request that renews locks must not fetch. */
const RENEWAL = { isRenewAck: true, maxWaitMs: 0, minBytes: 0, maxBytes: 0, maxRecords: 0 };
const topicId = "id";

/** Sets up one message in the topic `jobs`, and a share group `g` that by default starts before it. */
async function shareWorld(startsAtEarliest = true) {
  const world = new WorkWorld();
  world.newLeader();
  world.produce(0);
  const topics = new Map([[topicId, "jobs"]]);
  let made = 0;
  const partitionRequest = (_: string, __: number, method: object, request: WorkRequest) => {
    if (method === workMethod) return world.leader.work(request, "host");
    const settings = world.machine.group(request.group)?.settings;
    if (settings !== undefined) return Promise.resolve({ settings });
    return Promise.reject(new TrilogError("no_such_group", "Cannot describe group: test"));
  };
  const host = {
    clock: world.clock,
    newRequestId: () => `worker-${made++}`,
    client: { partitionRequest },
    topicIds: {
      namesOf: (ids: string[]) =>
        Promise.resolve(new Map([...topics].filter(([id]) => ids.includes(id)))),
      raftGroupsOf: () => Promise.resolve(new Map([["jobs", ["p"]]])),
      idsOf: () => Promise.resolve(new Map([...topics].map(([id, name]) => [name, id]))),
    },
  } as unknown as GroupsHost;
  const settle = async <T>(response: T | Promise<T>): Promise<T> =>
    (await Promise.all([response, world.run(500)]))[0];
  const set = (name: string, value: string) =>
    settle(changeShareGroup(host, "g", [{ name, value }]));
  if (startsAtEarliest) await set("share.auto.offset.reset", "earliest");
  const { ShareFetch } = shareHandlers(host);
  const member = (memberId: string, peer = PEER) => {
    const connection = new AbortController();
    const context = { version: 2, clientId: null, peer: { ...peer, signal: connection.signal } };
    let epoch = 0;
    /**
     * Fetches, and acknowledges the message with `type`. Returns the acknowledgement's error code
     * and the delivery count of any new delivery.
     */
    const fetch = async (type?: number, forgets = false): Promise<(number | null)[]> => {
      const acknowledgementBatches = type === undefined
        ? []
        : [{ firstOffset: 0, lastOffset: 0, acknowledgeTypes: [type] }];
      const response = await settle(ShareFetch!({
        ...{ groupId: "g", memberId, shareSessionEpoch: epoch++, maxWaitMs: 200, minBytes: 1 },
        ...{ maxBytes: 1_000, maxRecords: 9, batchSize: 9, shareAcquireMode: 0, isRenewAck: false },
        ...(type === RENEW ? RENEWAL : {}),
        topics: [{ topicId, partitions: [{ partitionIndex: 0, acknowledgementBatches }] }],
        forgottenTopicsData: forgets ? [{ topicId, partitions: [0] }] : [],
      }, context));
      const part = response!.responses[0]?.partitions[0];
      return [part?.acknowledgeErrorCode ?? 0, part?.acquiredRecords[0]?.deliveryCount ?? null];
    };
    /** Accepts the messages at `accepted`, and returns the offsets of newly acquired ones. */
    const poll = async (accepted: readonly number[], maxWaitMs = 200): Promise<number[]> => {
      const acknowledgementBatches = accepted.map((offset) => ({
        firstOffset: offset,
        lastOffset: offset,
        acknowledgeTypes: [ACCEPT],
      }));
      const response = await ShareFetch!({
        ...{ groupId: "g", memberId, shareSessionEpoch: epoch++, maxWaitMs, minBytes: 1 },
        ...{
          maxBytes: 90_000,
          maxRecords: 99,
          batchSize: 99,
          shareAcquireMode: 0,
          isRenewAck: false,
        },
        topics: [{ topicId, partitions: [{ partitionIndex: 0, acknowledgementBatches }] }],
        forgottenTopicsData: [],
      }, context);
      const ranges = response!.responses[0]?.partitions[0].acquiredRecords ?? [];
      return ranges.flatMap(({ firstOffset, lastOffset }) =>
        Array.from({ length: lastOffset - firstOffset + 1 }, (_, at) => firstOffset + at)
      );
    };
    /** Returns the number of newly acquired messages, and the size of their batches. */
    const measure = async (maxBytes: number) => {
      const response = await settle(ShareFetch!({
        ...{ groupId: "g", memberId, shareSessionEpoch: epoch++, maxWaitMs: 200, minBytes: 1 },
        ...{ maxBytes, maxRecords: 99, batchSize: 99, shareAcquireMode: 0, isRenewAck: false },
        topics: [{ topicId, partitions: [{ partitionIndex: 0, acknowledgementBatches: [] }] }],
        forgottenTopicsData: [],
      }, context));
      const { acquiredRecords, records } = response!.responses[0].partitions[0];
      return {
        count: acquiredRecords.reduce((sum, one) => sum + one.lastOffset - one.firstOffset + 1, 0),
        bytes: [records ?? []].flat().reduce((sum, batch) => sum + batch.length, 0),
      };
    };
    return { fetch, poll, measure, connection };
  };
  return { world, host, topics, set, settle, member };
}

Deno.test("a share consumer completes the jobs of a group with steps, except one that has begun", async () => {
  const { world, member, settle } = await shareWorld();
  const { settings } = world.machine.group("g")!;
  assertEquals(settings.steps, false);
  world.apply({ kind: "set_group", group: "g", settings: { ...settings, steps: true } });
  const unchanged = { settings: UNCHANGED_SETTINGS, knowsSteps: true };
  const { jobs: [job] } = await settle(world.call("library", { ...TAKE, ...unchanged }));
  const { sharePartition, offset, delivery } = job;
  const step = { ...NO_FIELDS, sharePartition, offset, delivery, name: "charge" };
  await settle(world.leader.steps.store(step, null));
  await settle(world.call("library", { ...unchanged, results: [resultOf(job, "release")] }));
  world.produce(0);
  const { poll } = member("a");
  assertEquals([await settle(poll([])), await settle(poll([1]))], [[1], []]);
  assertEquals([0, 1].map((offset) => world.table().at(offset)?.state), ["waiting", "finished"]);
});

Deno.test("a new share group begins at the end of its topic", async () => {
  const { world, member, settle } = await shareWorld(false);
  const { poll } = member("a");
  assertEquals(await settle(poll([])), []);
  world.produce(0);
  assertEquals(await settle(poll([])), [1]);
});

Deno.test("a share group delivers a message five times, or as often as is configured", async () => {
  const { member, set, settle, host } = await shareWorld();
  const { fetch } = member("a");
  assertEquals(await fetch(), [0, 1]);
  for (const delivery of [2, 3, 4, 5, null]) assertEquals(await fetch(RELEASE), [0, delivery]);
  await set("share.delivery.count.limit", "7");
  await member("b").fetch();
  const changed = (await settle(describeShareGroup(host, "g"))).filter(({ isDefault }) =>
    !isDefault
  );
  assertEquals(changed.map(({ value }) => value), ["earliest", "7"]);
});

Deno.test("a share fetch exceeds its size limit only for one message", async () => {
  const { member, world } = await shareWorld();
  for (let at = 0; at < 6; at += 1) world.produce(0, null, { trace: "x".repeat(3_000) });
  const { measure } = member("a");
  const limited = [await measure(5_000), await measure(8_000)];
  assertEquals(limited.map(({ count }) => count), [2, 2]);
  assert(limited[0].bytes <= 5_000 && limited[1].bytes <= 8_000);
  assertEquals([(await measure(1)).count, (await measure(90_000)).count], [1, 2]);
});

Deno.test("a lock expires even though its member keeps fetching, unless it is renewed", async () => {
  const { member, set } = await shareWorld();
  await set("share.record.lock.duration.ms", "1200");
  const [first, second] = [member("a"), member("b")];
  assertEquals(await first.fetch(), [0, 1]);
  for (let round = 0; round < 5; round += 1) assertEquals(await first.fetch(RENEW), [0, null]);
  assertEquals([await first.fetch(), await first.fetch()], [[0, null], [0, null]]);
  assertEquals(await first.fetch(ACCEPT, true), [kafkaError.invalidRecordState, null]);
  assertEquals(await second.fetch(), [0, 2]);
});

Deno.test("a lock keeps its duration when the setting is shortened, although its member fetches", async () => {
  const { member, set, world } = await shareWorld();
  const [first, second] = [member("a"), member("b")];
  assertEquals(await first.fetch(), [0, 1]);
  await set("share.record.lock.duration.ms", "1000");
  await first.fetch();
  await world.run(20_000);
  assertEquals(await second.fetch(), [0, null]);
  assertEquals(await first.fetch(ACCEPT), [0, null]);
});

Deno.test("a renewed lock has the duration that the response reports", async () => {
  const { member, set, world } = await shareWorld();
  await set("share.record.lock.duration.ms", "2000");
  const { fetch } = member("a");
  await fetch();
  await set("share.record.lock.duration.ms", "30000");
  await fetch(RENEW);
  await world.run(20_000);
  assertEquals(await fetch(ACCEPT), [0, null]);
});

Deno.test("a member gets an error if the coordinator refuses to renew its lock", async () => {
  const { member, world } = await shareWorld();
  const { fetch } = member("a");
  await fetch();
  await world.settle(
    world.leader.changeJobs(world.machine.sharePartitionsOf("g")[0], "finish", 0, 1),
  );
  assertEquals(await fetch(RENEW), [kafkaError.invalidRecordState, null]);
});

Deno.test("the messages of a member that disconnects are redelivered immediately", async () => {
  const { member } = await shareWorld();
  const first = member("a");
  assertEquals(await first.fetch(), [0, 1]);
  first.connection.abort();
  assertEquals(await member("b").fetch(), [0, 2]);
});

Deno.test("a message that crashes or hangs its consumers does not use up the deliveries of its batch", async () => {
  const POISON = 3;
  for (const hangs of [false, true]) {
    const { member, world } = await shareWorld();
    for (let at = 1; at < 20; at += 1) world.produce(0);
    for (let life = 0; life < 8; life += 1) {
      const { poll, connection } = member(`member-${life}`);
      let batch = await world.settle(poll([]));
      while (batch.length > 0 && !batch.includes(POISON)) batch = await world.settle(poll(batch));
      if (hangs) await world.run(31_000);
      connection.abort();
      await world.run(100);
    }
    const open = [...world.table().list()].filter(({ state }) => state !== "finished");
    assertEquals(open.map(({ from, to, state, attempts }) => [from, to, state, attempts]), [[
      POISON,
      POISON + 1,
      "dead",
      5,
    ]]);
  }
});

Deno.test("a member that disconnects during its first fetch does not take a message with it", async () => {
  const { member, world } = await shareWorld();
  const first = member("a");
  await world.settle(first.poll(await world.settle(first.poll([]))));
  const { poll, connection } = member("b");
  const waiting = poll([], 20_000);
  await world.run(1_000);
  connection.abort();
  world.produce(0);
  await world.settle(waiting);
  assertEquals(await member("c").fetch(), [0, 1]);
});

Deno.test("a message can be accepted in the request that removes its partition from the session", async () => {
  const { member, world } = await shareWorld();
  const first = member("a");
  await first.fetch();
  assertEquals(await first.fetch(ACCEPT, true), [0, null]);
  await world.run(31_000);
  assertEquals(await member("b").fetch(), [0, null]);
});

Deno.test("a member gets an error if the topic of its message was deleted", async () => {
  const { member, topics } = await shareWorld();
  const { fetch } = member("a");
  await fetch();
  topics.clear();
  assertEquals(await fetch(ACCEPT), [kafkaError.unknownTopicId, null]);
});

Deno.test("a member gets an error if it loses its permission during an acknowledgement", async () => {
  const { member, host: { topicIds } } = await shareWorld();
  let isAllowed = true;
  const { fetch } = member("a", { ...PEER, allows: () => isAllowed });
  await fetch();
  const { idsOf } = topicIds;
  topicIds.idsOf = (names) => {
    isAllowed = false;
    return idsOf(names);
  };
  assertEquals(await fetch(ACCEPT), [kafkaError.topicAuthorizationFailed, null]);
});

Deno.test("an acknowledgement that did not reach the coordinator is sent again", async () => {
  const { member, world } = await shareWorld();
  const { fetch } = member("a");
  await fetch();
  world.fault = () => "lost";
  assertEquals(await fetch(ACCEPT), [kafkaError.requestTimedOut, null]);
  world.fault = () => "none";
  assertEquals(await fetch(), [0, null]);
  await world.run(31_000);
  assertEquals(await member("b").fetch(), [0, null]);
});

Deno.test("a share session counts its requests, and ends with its connection", () => {
  const sessions = new ShareSessions(() => "worker", () => {});
  const take = (shareSessionEpoch: number, of = PEER) => {
    const taken = sessions.sessionFor(of, { groupId: "g", memberId: "m", shareSessionEpoch });
    return typeof taken === "number" ? taken : taken.worker;
  };
  assertEquals(take(1), kafkaError.shareSessionNotFound);
  assertEquals([take(0), take(1), take(2)], ["m@worker", "m@worker", "m@worker"]);
  assertEquals(take(2), kafkaError.invalidShareSessionEpoch);
  assertEquals(take(3, { ...PEER }), kafkaError.shareSessionNotFound);
  assertEquals([take(-1), take(3)], ["m@worker", kafkaError.shareSessionNotFound]);
});
