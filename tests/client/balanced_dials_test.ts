/** These tests check, on virtual time, a new client whose only address is a load balancer. */

import { assertEquals } from "@std/assert";
import { ClientProcess } from "../../lib/verify/sim/deployment/clients.ts";
import { VirtualCluster } from "../support/virtual_cluster.ts";

const BALANCER = "balancer:9001";

/** The balancer passes its first `misses` dials to a suspended broker, and others to the manager. */
async function start(misses) {
  const cluster = await VirtualCluster.start(1, { brokers: 1, managers: 1 });
  const { brokers: [silent], managers: [manager] } = cluster.deployment;
  silent.process.pause();
  const dials = [];
  const connect = (address, signal) => {
    if (address === BALANCER) address = (dials.push(signal) <= misses ? silent : manager).address;
    return program.sockets.connect(address, signal);
  };
  const options = { bootstrap: [BALANCER], sockets: { connect } };
  const program = new ClientProcess(cluster.deployment, "new", cluster.random.fork(), options);
  const aborted = () => dials.map((signal) => signal.aborted);
  return { cluster, manager, client: program.client, aborted };
}

for (const misses of [0, 1, 2]) {
  Deno.test(`a client connects within 2 s after ${misses} dials to a silent server`, async () => {
    const { cluster, client, aborted } = await start(misses);
    await cluster.settle(client.rpc.connect(BALANCER), 2_000);
    await cluster.run(6_000);
    assertEquals(aborted(), [...Array(misses).fill(true), false]);
    assertEquals(client.rpc.isConnected(BALANCER), true);
  });
}

Deno.test("a slow server keeps one of the dials", async () => {
  const { cluster, manager, client, aborted } = await start(0);
  manager.process.pause();
  const connecting = client.rpc.connect(BALANCER);
  await cluster.run(3_000);
  manager.process.resume();
  await cluster.settle(connecting, 500);
  assertEquals(aborted().sort(), [false, true, true]);
});

Deno.test("closing a client ends all its dials, and starts no more", async () => {
  const { cluster, client, aborted } = await start(3);
  const connecting = Promise.allSettled([client.rpc.connect(BALANCER)]);
  await cluster.run(900);
  client.close();
  await cluster.settle(connecting);
  await cluster.run(1_000);
  assertEquals(aborted(), [true, true]);
});
