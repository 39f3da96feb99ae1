/**
 * These tests bound the waits of an idle client while each server in turn goes silent and returns.
 * They run production code on virtual time.
 */

import { assert, assertEquals } from "@std/assert";
import { silentServersMethod } from "../../lib/protocol/mod.ts";
import { VirtualCluster } from "../support/virtual_cluster.ts";
import { ClientProcess } from "../../lib/verify/sim/deployment/clients.ts";

const BOUND_MS = 2_000;

/** Each silences a machine, and returns the function that ends its silence. */
const SILENCES = {
  "dropped packets": ({ deployment }, { name }) => {
    const others = [...deployment.machines.map((one) => one.name), "program", "worker"];
    return deployment.streams.links.isolate(name, others.filter((other) => other !== name));
  },
  "a suspended process": (_, { process }) => {
    process.pause();
    return () => process.resume();
  },
};

async function start(seed, brokers = 3) {
  const cluster = await VirtualCluster.start(seed, { brokers, managers: 1 });
  const program = new ClientProcess(cluster.deployment, "worker", cluster.random.fork());
  const { client } = program;
  const calls = [];
  const call = client.rpc.call.bind(client.rpc);
  client.rpc.call = (address, method, ...rest) => {
    const record = { address, method, isPending: true };
    calls.push(record);
    return call(address, method, ...rest).finally(() => record.isPending = false);
  };
  const worker = client.queue("mail").process(({ data }) => data);
  await cluster.settle(worker.ready);
  const queue = cluster.program.client.queue("mail");
  const runJob = () => cluster.settle(queue.add("x").then((job) => job.result()), BOUND_MS);
  await runJob();
  await cluster.run(3_000);
  const reports = () =>
    Promise.all(
      cluster.deployment.runningBrokers.map(({ silentPeers }) =>
        silentPeers.after(["unknown"], 0, new AbortController().signal)
      ),
    );
  return { cluster, program, worker, calls, runJob, reports };
}

for (const [kind, silence] of Object.entries(SILENCES)) {
  for (const [brokers, forMs] of [[3, 7_000], [5, 2_000]]) {
    Deno.test(`with ${kind} at one of ${brokers} brokers, and after its return, a result takes under 2 s`, async () => {
      const { cluster, runJob, reports } = await start(brokers, brokers);
      for (const machine of cluster.deployment.brokers) {
        const end = silence(cluster, machine);
        assertEquals(await runJob(), "x");
        await cluster.run(forMs);
        assertEquals(
          await reports(),
          cluster.deployment.brokers.map((one) => one === machine ? [] : [machine.address]),
        );
        end();
        for (let job = 0; job < 8; job += 1) {
          await cluster.run(700);
          assertEquals(await runJob(), "x");
        }
        assertEquals((await reports()).flat(), []);
      }
    });
  }
}

Deno.test("an idle worker asks its witnesses less than twice a minute, and a stopped one not at all", async () => {
  const { cluster, worker, calls } = await start(1);
  const asked = () => calls.filter(({ method }) => method === silentServersMethod.name);
  assertEquals(asked().length, 2);
  await cluster.run(120_000);
  assertEquals(asked().length, 4);
  await cluster.settle(worker.stop());
  await cluster.run(1_000);
  assertEquals(calls.filter(({ isPending }) => isPending), []);
});

Deno.test("the first call after a gateway has forgotten the idle connections takes under 2 s", async () => {
  const { cluster, runJob } = await start(3);
  await cluster.run(61_000);
  for (const socket of cluster.deployment.streams.sockets.get(cluster.program.process)) {
    socket.hold();
  }
  assertEquals(await runJob(), "x");
});

Deno.test("a worker replaces its stuck connection to a witness as soon as that returns", async () => {
  const { cluster, calls, program } = await start(3);
  const waiting = Map.groupBy(calls.filter(({ isPending }) => isPending), ({ address }) => address);
  const machine = cluster.deployment.brokers.find(({ address }) =>
    waiting.get(address)?.length === 1
  );
  const { rpc } = program.client;
  const before = rpc.serverAt(machine.address);
  const end = SILENCES["dropped packets"](cluster, machine);
  // TCP would resend only after many seconds.
  const sockets = [...cluster.deployment.streams.sockets.get(program.process)];
  const stuck = sockets.find(({ peer }) => peer.process === machine.process);
  for (const socket of [stuck, stuck.peer]) socket.hold();
  await cluster.run(5_000);
  end();
  const isReported = () =>
    cluster.deployment.runningBrokers.some(({ silentPeers }) => silentPeers.names.length > 0);
  for (let step = 0; step < 50 && isReported(); step += 1) await cluster.run(100);
  await cluster.run(300);
  assert(![null, before].includes(rpc.serverAt(machine.address)));
});
