/** These tests starve complete managers and brokers of processor time, on virtual time. */

import { assertEquals } from "@std/assert";
import { readAll } from "../../lib/verify/sim/deployment/clients.ts";
import { VirtualCluster } from "../support/virtual_cluster.ts";

const ON_MS = 40;
const OFF_MS = 360;
const STARVED_MS = 6_000;
/** The time within which the managers have moved each leadership to its preferred broker. */
const SETTLE_MS = 20_000;

/** Starves every server for the rest of the test, each from a random phase on. */
function starve({ deployment, scheduler, random }: VirtualCluster): void {
  for (const { process } of deployment.machines) {
    const stop = () => {
      process.pause();
      scheduler.after(OFF_MS, "run", () => process.resume());
      scheduler.after(OFF_MS + ON_MS, "stop", stop);
    };
    scheduler.after(random.next() * (ON_MS + OFF_MS), "stop", stop);
  }
}

function leaderships({ deployment }: VirtualCluster): string[] {
  return deployment.machines.flatMap((machine) =>
    machine.replicas().filter(({ isLeader }) => isLeader)
      .map(({ group, raft }) => `${machine.name} leads ${group} in term ${raft.term}`)
  );
}

for (const seed of [1, 2, 3]) {
  Deno.test(`servers that run 40 ms of each 400 ms keep their leaders and lose nothing (seed ${seed})`, async () => {
    const cluster = await VirtualCluster.start(seed);
    const { program } = cluster;
    await cluster.settle(cluster.createTopic("t"));
    await cluster.settle(cluster.createTopic("quiet", 12));
    await cluster.settle(program.client.jobs("g").configure({ topics: ["quiet"] }));
    await cluster.run(SETTLE_MS);
    const producer = program.client.producer();
    const sent: string[] = [];
    const sendBatch = () => {
      const values = Array.from({ length: 20 }, (_, at) => `line ${sent.length + at}`);
      sent.push(...values);
      const sending = Promise.all(values.map((value) => producer.send("t", { value })));
      return cluster.settle(sending, STARVED_MS / 2);
    };
    await sendBatch();
    const before = leaderships(cluster);
    starve(cluster);
    for (const untilMs = cluster.nowMs + STARVED_MS; cluster.nowMs < untilMs;) await sendBatch();
    assertEquals(leaderships(cluster), before);
    const { values } = await cluster.settle(readAll(program, "t", 0));
    assertEquals([...values.values()], sent);
  });
}
