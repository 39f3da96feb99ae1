/** These tests count the work that a new queue causes, and check a client that uses many topics. */

import { assert, assertEquals } from "@std/assert";
import { HIGHEST_LEVEL, SERVED_LEVEL } from "../../lib/base/levels.ts";
import { ClientProcess } from "../../lib/verify/sim/deployment/clients.ts";
import { rejectsWith } from "../support/refusals.ts";
import { VirtualCluster } from "../support/virtual_cluster.ts";
import { serversOptions } from "./virtual_servers.ts";

const OPTIONS = { managers: 1, hasOracles: false };
const namesOf = (prefix: string, length: number) =>
  Array.from({ length }, (_, at) => `${prefix}-${at}`);

Deno.test("a new queue causes no traffic about the existing ones, and no plans for them", async () => {
  const cluster = await VirtualCluster.start(1, OPTIONS);
  const { deployment, program: { client } } = cluster;
  const create = (name) => client.queue(name, { history: true }).add("job");
  await cluster.settle(Promise.all(namesOf("existing", 34).map(create)));
  await cluster.run(1_000);
  // The topics of the last version are sent once more.
  for (const name of namesOf("between", 2)) await cluster.settle(create(name));
  const work = { mentions: 0, fullPlans: 0 };
  deployment.streams.onWritten = (_, bytes) => {
    work.mentions += new TextDecoder().decode(bytes).split("existing-").length - 1;
  };
  const { assignments } = deployment.brokers[0].broker;
  const replicas = assignments.replicas.bind(assignments);
  assignments.replicas = () => (work.fullPlans += 1, replicas());
  const costs = [];
  for (const name of namesOf("new", 5)) {
    Object.assign(work, { mentions: 0, fullPlans: 0 });
    await cluster.settle(create(name));
    costs.push({ ...work });
  }
  // Periodic tasks coincide with some of the creations.
  const free = costs.filter(({ mentions, fullPlans }) => mentions + fullPlans === 0);
  assert(free.length >= 3, JSON.stringify(costs));
});

for (const level of [SERVED_LEVEL, HIGHEST_LEVEL]) {
  Deno.test(`a client with many topics sees the changes of others at level ${level}`, async () => {
    const cluster = await VirtualCluster.start(2, OPTIONS, level);
    const { client } = cluster.program;
    const other = new ClientProcess(cluster.deployment, "other", cluster.random.fork()).client;
    const names = namesOf("t", 36);
    const idOf = async (reader, name) => (await reader.topic(name)).partitions[0].raftGroupId;
    await cluster.settle((async () => {
      await Promise.all(names.map((name) => other.createTopic(name)));
      await Promise.all(names.slice(1).map((name) => client.topic(name)));
      const replacedId = await idOf(client, "t-3");
      await other.alterTopic("t-1", { partitions: 2 });
      for (const name of ["t-2", "t-3"]) await other.deleteTopic(name);
      await other.createTopic("t-3");
      await client.latestMetadata();
      assertEquals((await client.topic("t-1")).partitions.length, 2);
      await rejectsWith("no_such_topic", () => client.topic("t-2"));
      assert(await idOf(client, "t-3") !== replacedId);
      for (const name of ["t-0", "t-3", "t-4"]) {
        assertEquals(await client.offset(name, 0, "latest"), 0);
      }
    })());
  });
}

Deno.test("a broker with many logs syncs them concurrently when it stops", async () => {
  const cluster = await VirtualCluster.start(3, {
    ...serversOptions(1),
    brokers: 1,
    hasOracles: false,
  });
  const { client } = cluster.program;
  await cluster.settle(client.createTopic("wide", { partitions: 110 }));
  await cluster.run(3_000);
  const [{ broker, disk }] = cluster.deployment.brokers;
  const paths = { syncFile: [], syncFileNow: [] };
  for (const [method, synced] of Object.entries(paths)) {
    const sync = disk[method].bind(disk);
    disk[method] = (path, content) => (synced.push(path), sync(path, content));
  }
  await cluster.settle(broker.stop());
  assert(paths.syncFileNow.length < 10, paths.syncFileNow.join());
  assertEquals(paths.syncFile.filter((path) => path.endsWith("/synced")).length, 110);
  assert(paths.syncFile.filter((path) => path.includes(".segment")).length >= 110);
});
