/** These tests check the codes with which a queue reports jobs that it could not add. */

import { assertEquals } from "@std/assert";
import { coordinatorPartitionOf } from "../../../../lib/client/connection/coordinators.ts";
import { TrilogError } from "../../../../lib/client/mod.ts";
import { COORDINATOR_TOPIC } from "../../../../lib/protocol/mod.ts";
import { failure, scenario } from "./scenario.ts";

function fillDisks(world, partition: number): void {
  for (const { broker } of world.cluster.deployment.brokers) {
    const served = broker.servedReplica("mail", partition);
    if (served) served.space.refusal = () => new TrilogError("disk_full", "Cannot: it is full");
  }
}

/** Returns a key for each partition of the queue. */
async function keysOf(queue, partitions: number): Promise<string[]> {
  const keys = [..."abcdefghijkl"];
  const jobs = await queue.addMany(keys.map((key) => ({ data: 0, key })));
  return Array.from(
    { length: partitions },
    (_, at) => keys[jobs.findIndex(({ address }) => address.startsWith(`mail/${at}/`))],
  );
}

Deno.test("a queue reports a full disk as disk_full, and enqueue still as unavailable", () =>
  scenario(async ({ world, client, wait }) => {
    const queue = client.queue("mail", { partitions: 2 });
    const [key, other] = await keysOf(queue, 2);
    fillDisks(world, 0);
    const [partial] = await Promise.all([
      failure(queue.addMany([{ data: 1, key }, { data: 2, key: other }]), "disk_full"),
      failure(queue.addMany([{ data: 1, key }]), "disk_full"),
      failure(queue.add(1, { key, id: "a" }), "disk_full"),
      failure(client.enqueue("mail", 1, { key, id: "b" }), "unavailable"),
      // The later batches of the producer expire while they wait for the earlier ones.
      ...Array.from({ length: 20 }, async (_, at) => {
        await wait(10 * at);
        await failure(queue.add(1, { key }), "disk_full");
      }),
    ]);
    assertEquals(partial.jobs.map((job) => job !== null), [false, true]);
  }));

Deno.test("addMany fails with outcome_unknown if any job without a handle may be stored", () =>
  scenario(async ({ world, client, wait }) => {
    const queue = client.queue("mail", { partitions: 3 });
    const keys = await keysOf(queue, 3);
    fillDisks(world, 0);
    const { raftGroupId } = (await client.topic("mail")).partitions[1];
    const askLeader = client.askLeader.bind(client);
    client.askLeader = async (route, ...rest) => {
      const response = await askLeader(route, ...rest);
      if (route.raftGroupId !== raftGroupId) return response;
      await wait(5_000);
      throw new TrilogError("connection_closed", "Cannot read the response");
    };
    const jobs = keys.map((key) => ({ data: 1, key }));
    const [partial] = await Promise.all([
      failure(queue.addMany(jobs), "outcome_unknown"),
      failure(queue.addMany(jobs.slice(0, 2)), "outcome_unknown"),
    ]);
    assertEquals(partial.jobs.map((job) => job !== null), [false, false, true]);
  }));

const fail = (code) => Promise.reject(new TrilogError(code, "Cannot produce: a test says so"));

/** Loses the response to the next request that stores jobs. `answer` gets the later ones. */
function loseResponse(client, answer, isLost = false): void {
  const askLeader = Object.getPrototypeOf(client).askLeader.bind(client);
  client.askLeader = async (route, method, request, deadlineMs) => {
    const send = (changes = {}) => askLeader(route, method, { ...request, ...changes }, deadlineMs);
    if (!("batch" in request)) return await send();
    if (isLost) return await answer(request, send);
    await send();
    isLost = true;
    return await fail("connection_closed");
  };
}

Deno.test("a refusal after a lost response is outcome_unknown, even if the topic is gone", () =>
  scenario(async ({ client }) => {
    const queue = client.queue("mail");
    await queue.schedules.set("yearly", { cron: "0 0 1 1 *", data: 1 });
    const calls = [
      () => queue.add(1),
      () => queue.add(1, { id: "a" }),
      () => queue.addMany([{ data: 1 }]),
      () => queue.schedules.runNow("yearly"),
    ];
    for (const call of calls) {
      loseResponse(client, () => fail("not_authorized"));
      await failure(call(), "outcome_unknown");
      await failure(call(), "not_authorized");
    }
    assertEquals((await queue.list()).jobs.length, calls.length);
    loseResponse(client, () => fail("no_such_topic"));
    await failure(client.enqueue("mail", 1, { id: "b" }), "outcome_unknown");
  }));

Deno.test("jobs that only a lost request has carried fail with outcome_unknown", () =>
  scenario(async ({ client }) => {
    const queue = client.queue("mail");
    // A leader of an earlier release stops before the jobs without ids.
    const answer = (request, send) =>
      "following" in request ? send({ following: [] }) : fail("unavailable");
    for (const [id, code] of [["lost", "outcome_unknown"], ["answered", "unavailable"]]) {
      loseResponse(client, answer, id === "answered");
      const { jobs } = await failure(queue.addMany([{ data: 1, id }, { data: 2 }]), code);
      assertEquals(jobs.map((job) => job !== null), [true, false]);
    }
    assertEquals((await queue.list()).jobs.map(({ data }) => data), [1, 2, 1]);
  }));

Deno.test("a signal that a full disk refuses fails with disk_full", () =>
  scenario(async ({ client, coordinatorOf }) => {
    const job = await client.queue("mail", { steps: true }).add(1);
    await job.signal("first");
    const { broker } = coordinatorOf("mail");
    broker.servedReplica(COORDINATOR_TOPIC, coordinatorPartitionOf("mail")).space.refusal = () =>
      new TrilogError("disk_full", "Cannot: it is full");
    await failure(job.signal("second"), "disk_full");
  }));
