/** These tests check `client.enqueue` and the lookup of job ids, on a virtual cluster. */

import { assertEquals, assertMatch, assertThrows } from "@std/assert";
import { encodeJob } from "../../../lib/client/jobs/enqueue.ts";
import type { EnqueueOptions } from "../../../lib/client/jobs/enqueue_options.ts";
import { formatJobAddress, parseJobAddress } from "../../../lib/protocol/jobs/job_address.ts";
import { findJobId, forgetJobId, forgetJobIdsBefore } from "../../../lib/client/jobs/job_ids.ts";
import { MAX_DELAY_MS } from "../../../lib/protocol/mod.ts";
import { World } from "../../support/backup_world.ts";
import { alterTopic, deleteTopic, jobsIn, refusalOf } from "./job_world.ts";

Deno.test("enqueue: invalid values and options are refused before anything is sent", () => {
  const cases: readonly (readonly [unknown, object, string])[] = [
    [undefined, {}, "JSON cannot represent"],
    [{ big: 10n ** 400n }, {}, "cannot be written as JSON"],
    [new ArrayBuffer(1), {}, "must be a Uint8Array"],
    [1, { delay: 5 }, 'option "delay": it is unknown'],
    [1, { delayMs: -1 }, "negative"],
    [1, { delayMs: NaN }, "not a number"],
    [1, { expiresInMs: Infinity }, "too long"],
    [1, { delayMs: MAX_DELAY_MS + 1 }, "too long"],
    [1, { uniqueForMs: 5 }, "has no id"],
    [1, { priority: "urgent" }, "one of high, normal, low"],
    [1, { headers: new Map() }, "neither a list"],
    ...["", "é".repeat(257), "\ud800", 42].map((id) => [1, { id }, "1 to 512 bytes"] as const),
  ];
  for (const [value, options, reason] of cases) {
    assertThrows(() => encodeJob(value, options as EnqueueOptions, 0), Error, reason);
  }
  assertEquals(encodeJob(1, { delayMs: 0.2 }, 1_000).dueAtMs, 1_001);
});

Deno.test("enqueue: an address is parsed exactly as it is formatted", () => {
  assertEquals(formatJobAddress(parseJobAddress("mail.eu/3/1234")), "mail.eu/3/1234");
  for (const text of ["mail/0", "mail/0/-1", "a b/0/1", "mail/0/1/2", "mail/0/9999999999999999"]) {
    assertThrows(() => parseJobAddress(text), Error, "TOPIC/PARTITION/OFFSET");
  }
});

Deno.test("enqueue: options become headers, and ids are found, freed and purged", async () => {
  const world = await World.start(1);
  const { client } = world;
  await world.createTopic("mail", { partitions: 3 });
  const enqueue = (options: EnqueueOptions) =>
    world.settle(client.enqueue("mail", { n: 1 }, options));
  const find = (id: string) => world.settle(findJobId(client, "mail", id));
  const headers = { trace: "t", "trilog-not-before": "1" };
  // The client learns the cluster's time with the metadata.
  await world.settle(client.topic("mail"));
  const dueAtMs = client.clock.wallMs() + 60_000;
  const options = { id: "w", key: "ann", headers, delayMs: 60_000, expiresInMs: 5 };
  const { address, duplicate } = await enqueue({ ...options, priority: "high" });
  const { partition } = parseJobAddress(address);
  assertEquals([duplicate, await enqueue(options)], [false, { address, duplicate: true }]);
  assertEquals(await jobsIn(world, "mail", partition), [{
    value: '{"n":1}',
    headers: {
      "trace": "t",
      "trilog-id": "w",
      "trilog-priority": "high",
      "trilog-not-before": String(dueAtMs),
      "trilog-expires": String(dueAtMs + 5),
    },
  }]);
  assertEquals([await find("w"), await find("other")], [address, null]);
  await world.settle(forgetJobId(client, "mail", "w", address));
  const second = await enqueue(options);
  await world.settle(forgetJobId(client, "mail", "w", address));
  assertEquals([second.duplicate, await find("w")], [false, second.address]);
  const { raftGroupId } = (await world.settle(client.topic("mail"))).partitions[partition];
  await world.settle(forgetJobIdsBefore(client, { topic: "mail", partition, raftGroupId }, 2));
  assertEquals(await find("w"), null);
  assertEquals(await enqueue({ key: "ann" }), { address: `mail/${partition}/2`, duplicate: false });
});

Deno.test("enqueue: while leaders are killed, each id is new for exactly one of two callers", async () => {
  const world = await World.start(2);
  await world.createTopic("mail");
  const clients = [world.client, world.newProgram().client];
  await world.settle(world.client.enqueue("mail", "first", { id: "first" }));
  for (let round = 0; round < 6; round += 1) {
    await world.cluster.until("a leader", () => world.leaderOf("mail") !== null);
    const { machine, served } = world.leaderOf("mail")!;
    const lastIndex = served.replica.store.lastIndex();
    const calls = clients.map((client) =>
      client.enqueue("mail", `v${round}`, { id: `id${round}` })
    );
    await world.cluster.until("a proposal", () => served.replica.store.lastIndex() > lastIndex);
    await world.cluster.run(round * 0.5);
    machine.stop("kill");
    const results = await world.settle(Promise.all(calls));
    assertEquals(results.map(({ address }) => address), Array(2).fill(`mail/0/${round + 1}`));
    assertEquals(results.map(({ duplicate }) => duplicate).sort(), [false, true]);
    machine.start();
    await world.cluster.run(500);
  }
  assertEquals((await jobsIn(world, "mail")).length, 7);
});

Deno.test("enqueue: an idle client follows added partitions and recreated topics", async () => {
  const world = await World.start(3);
  await world.createTopic("mail");
  const idle = world.newProgram().client;
  const ids = ["a", "b", "c", "d"];
  const enqueueAll = async (client: typeof idle, prefix: string) => {
    const calls = ids.map((id) => client.enqueue("mail", id, { id: prefix + id }));
    return (await world.settle(Promise.all(calls))).map(({ duplicate }) => duplicate);
  };
  await enqueueAll(idle, "old");
  await alterTopic(world, "mail", { partitions: 4 });
  await world.cluster.run(4_500);
  await enqueueAll(world.newProgram().client, "new");
  assertEquals(await enqueueAll(idle, "new"), [true, true, true, true]);
  await deleteTopic(world, "mail");
  await world.createTopic("mail", { partitions: 2 });
  await world.cluster.run(500);
  assertEquals(await enqueueAll(idle, "new"), [false, false, false, false]);
  assertEquals(await enqueueAll(world.newProgram().client, "new"), [true, true, true, true]);
});

Deno.test("enqueue: a delay beyond the retention time is refused until the limit is lifted", async () => {
  const world = await World.start(4);
  await world.createTopic("mail");
  await alterTopic(world, "mail", { retentionMs: 60_000 });
  const enqueue = (delayMs: number) =>
    refusalOf(world, world.client.enqueue("mail", 1, { delayMs }));
  assertMatch(await enqueue(60_000), /^invalid_argument: .* retention time of topic mail is 1m/);
  assertEquals(await enqueue(59_999), "accepted");
  await alterTopic(world, "mail", { retentionMs: 0 });
  assertEquals(await enqueue(MAX_DELAY_MS), "accepted");
});
