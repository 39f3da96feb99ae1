/** These tests check that `/metrics` includes a server that is slow or has just restarted. */

import { assertEquals } from "@std/assert";
import { RestWorld } from "./rest_world.ts";

/** Returns the names of the servers that one scrape reports as down. */
async function missingServers(world: RestWorld): Promise<string[]> {
  const { body } = await world.raw("GET /metrics");
  return [...body.matchAll(/^trilog_up\{server="(\w+)".*\} 0$/gm)].map(([, name]) => name);
}

/** A new broker accepts no connection until it has received the cluster's users. */
function withReadyBrokers(test: (world: RestWorld) => Promise<void>): Promise<void> {
  return RestWorld.run({}, async (world) => {
    while ((await missingServers(world)).length > 0) await world.sleep(100);
    await test(world);
  });
}

Deno.test("the first scrape after a power failure includes the restarted server", async () => {
  await withReadyBrokers(async (world) => {
    const [broker] = world.cluster.deployment.brokers;
    broker.stop("power");
    await world.sleep(100);
    broker.start();
    await world.sleep(100);
    assertEquals(await missingServers(world), []);
  });
});

Deno.test("scrapes during an outage do not hide the server after its restart", async () => {
  await withReadyBrokers(async (world) => {
    const [broker] = world.cluster.deployment.brokers;
    broker.stop("kill");
    for (let scrape = 0; scrape < 8; scrape += 1) {
      await world.sleep(1_000);
      assertEquals(await missingServers(world), [broker.name]);
    }
    broker.start();
    await world.sleep(100);
    assertEquals(await missingServers(world), []);
  });
});

Deno.test("a scrape waits for a slow server, and reports one that stays silent", async () => {
  await withReadyBrokers(async (world) => {
    const [broker] = world.cluster.deployment.brokers;
    broker.process.pause();
    const resumed = world.sleep(2_000).then(() => broker.process.resume());
    assertEquals(await missingServers(world), []);
    await resumed;
    broker.process.pause();
    const concurrent = await Promise.all([missingServers(world), missingServers(world)]);
    assertEquals(concurrent, [[broker.name], [broker.name]]);
    broker.process.resume();
  });
});
