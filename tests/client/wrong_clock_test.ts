/** The clock of a sender's machine is wrong, and its jobs still keep their delays and expiries. */

import { assert, assertEquals } from "@std/assert";
import { ClusterClock } from "../../lib/client/connection/cluster_clock.ts";
import { ClientProcess } from "../../lib/verify/sim/deployment/clients.ts";
import { VirtualCluster } from "../support/virtual_cluster.ts";

const HOUR_MS = 3_600_000;
const [LATER, SHORT_LIVED] = [{ delayMs: 20_000 }, { expiresInMs: 600_000 }];

/** Returns a new client, and the error of its machine's clock, which a test may change. */
function senderOf(cluster: VirtualCluster, errorMs: number) {
  const { client, clock } = new ClientProcess(cluster.deployment, "sender", cluster.random.fork());
  const [wallMs, machine] = [clock.wallMs.bind(clock), { errorMs }];
  clock.wallMs = () => wallMs() + machine.errorMs;
  return { client, machine };
}

async function clusterWithWorker() {
  const cluster = await VirtualCluster.start(1, { brokers: 1, managers: 1 });
  const { client } = cluster.program;
  const ran: string[] = [];
  for (const source of [client.queue("mail"), client.event("paid").subscription("mail")]) {
    await cluster.settle(source.process(({ data }) => void ran.push(data)).ready);
  }
  /** Checks that the job with an expiry runs at once, and the delayed one after its delay. */
  const requireOnTime = async (label: string) => {
    await cluster.run(15_000);
    assertEquals(ran.splice(0), ["now"], label);
    await cluster.run(10_000);
    assertEquals(ran.splice(0), ["later"], label);
  };
  return { cluster, requireOnTime };
}

const SENDERS = {
  add: (client, data, options) => client.queue("mail").add(data, options),
  "add with an id": (client, data, options) =>
    client.queue("mail").add(data, { ...options, id: client.newRequestId() }),
  addMany: (client, data, options) => client.queue("mail").addMany([{ data, ...options }]),
  enqueue: (client, data, options) => client.enqueue("mail", JSON.stringify(data), options),
  publish: (client, data, options) => client.event("paid").publish(data, options),
  async "step.send"(client, data, options) {
    const queue = client.queue(`from-${data}`);
    const worker = queue.process((job) =>
      job.step("send", (step) => step.send(client.queue("mail"), data, options))
    );
    await (await queue.add(null)).result();
    await worker.stop();
  },
};

Deno.test("the first jobs of a client whose clock is an hour off run on time", async () => {
  const { cluster, requireOnTime } = await clusterWithWorker();
  for (const errorMs of [-HOUR_MS, HOUR_MS]) {
    for (const [name, send] of Object.entries(SENDERS)) {
      const { client } = senderOf(cluster, errorMs);
      const sent = [send(client, "now", SHORT_LIVED), send(client, "later", LATER)];
      await cluster.settle(Promise.all(sent));
      await requireOnTime(`${name}, ${errorMs} ms`);
      client.close();
    }
  }
});

Deno.test("jobs run on time directly after the sender's clock was set", async () => {
  const { cluster, requireOnTime } = await clusterWithWorker();
  const { client, machine } = senderOf(cluster, 0);
  const queue = client.queue("mail");
  for (const errorMs of [-HOUR_MS, 0, HOUR_MS]) {
    await cluster.settle(client.link.metadata.latest(1_000).then(() => queue.counts()));
    await cluster.run(100);
    machine.errorMs = errorMs;
    await cluster.settle(Promise.all([queue.add("now", SHORT_LIVED), queue.add("later", LATER)]));
    await requireOnTime(`${errorMs} ms`);
  }
});

Deno.test("a client keeps its own time if that is nearly right, or if the servers have jumped", () => {
  const nowMs = 100 * HOUR_MS;
  const timeAfter = (wallMs: number, otherTimesMs: number[] = []) => {
    let elapsedMs = -2_000;
    const own = { wallMs: () => nowMs + elapsedMs, monotonicMs: () => 5_000 + elapsedMs };
    const clock = new ClusterClock(own);
    const compare = clock.beginComparison();
    elapsedMs = 0;
    compare({ wallMs, otherTimesMs });
    return clock.wallMs();
  };
  // The response may be two seconds old.
  for (const errorMs of [-2_900, 0, 900]) assertEquals(timeAfter(nowMs + errorMs), nowMs);
  assertEquals(timeAfter(nowMs + HOUR_MS, [nowMs]), nowMs);
  assert(timeAfter(nowMs + HOUR_MS, [nowMs - HOUR_MS]) >= nowMs + HOUR_MS);
});
