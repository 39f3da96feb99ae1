/** These tests check the codes with which a queue reports jobs that it could not add. */

import { assertEquals } from "@std/assert";
import { TrilogError } from "../../../lib/queue/client/mod.ts";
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
