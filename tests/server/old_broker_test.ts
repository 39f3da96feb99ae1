/** A broker keeps its directory while all managers start anew, which it must report in every order. */

import { assertEquals } from "@std/assert";
import { silentLogger } from "../../lib/base/logging/logger.ts";
import { ManagerLink } from "../../lib/broker/links/manager_link.ts";
import { sweepSize } from "../runner/sweeps.ts";
import { VirtualCluster } from "../support/virtual_cluster.ts";

Deno.test("a broker of an earlier cluster stops with wrong_cluster, in whichever order all start", async () => {
  for (let seed = 1; seed <= sweepSize({ sample: 12, full: 200 }); seed += 1) {
    const cluster = await VirtualCluster.start(seed, {
      managers: 3,
      brokers: 1,
      hasOracles: false,
    });
    const { deployment, random } = cluster;
    const [broker] = deployment.brokers;
    await cluster.run(5_000);
    const exits = [];
    deployment.recover = ({ name }, { code }) => exits.push([name, code]) > 0;
    // In every third run, the broker outlives its managers.
    if (seed % 3 > 0) broker.stop("kill");
    for (const manager of deployment.managers) {
      manager.stop("kill");
      manager.wipe();
    }
    for (const machine of random.shuffled(deployment.machines)) {
      if (machine !== broker || seed % 3 > 0) machine.start();
      await cluster.run(random.pick([0, 300, 3_000, 10_000]));
    }
    await cluster.run(10_000);
    assertEquals({ seed, exits }, { seed, exits: [[broker.name, "wrong_cluster"]] });
  }
});

Deno.test("a broker prints its remedy, but keeps running, while only one manager's address belongs to another cluster", async () => {
  const cluster = await VirtualCluster.start(1, { managers: 3, brokers: 1, hasOracles: false });
  const { deployment } = cluster;
  await cluster.run(5_000);
  const [foreign, ...others] = deployment.managers;
  for (const manager of deployment.managers) manager.stop("kill");
  foreign.wipe();
  const { peers } = deployment;
  Object.defineProperty(deployment, "peers", { get: () => peers.slice(0, 1), configurable: true });
  const warnings = [];
  const link = Object.values(deployment.brokers[0].broker).find((part) =>
    part instanceof ManagerLink
  );
  link.options.logger = { ...silentLogger, warn: (text) => warnings.push(text), debug() {} };
  foreign.start();
  await cluster.run(90_000);
  assertEquals([foreign.node.process.directory.isMember(), deployment.brokers[0].running], [
    true,
    true,
  ]);
  assertEquals(warnings.filter((text) => text.includes("an empty --data directory")).length, 1);
  assertEquals(others.map(({ running }) => running), [false, false]);
});
