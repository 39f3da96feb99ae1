/** These tests check the cluster's store while servers start, fail and join, on virtual time. */

import { assert, assertEquals } from "@std/assert";
import type { Replica } from "../../lib/consensus/multiraft/replica.ts";
import * as protocol from "../../lib/protocol/mod.ts";
import type { BrokerMachine } from "../../lib/verify/sim/deployment/servers.ts";
import { RawKafkaClient } from "../gateways/kafka/client.ts";
import { VirtualCluster } from "../support/virtual_cluster.ts";
import { serversOptions, startServer } from "./virtual_servers.ts";

const { COORDINATOR_TOPIC, STORE_PARTITION } = protocol;

function storeOn({ running, broker }: BrokerMachine): Replica | undefined {
  return running ? broker?.servedReplica(COORDINATOR_TOPIC, STORE_PARTITION)?.replica : undefined;
}

function leaderOf({ deployment }: VirtualCluster): BrokerMachine {
  return deployment.brokers.find((broker) => storeOn(broker)?.isLeader)!;
}

for (
  const [layout, options] of [
    ["one server", serversOptions(1)],
    ["three servers", serversOptions(3)],
    ["managers and brokers", {}],
  ] as const
) {
  Deno.test(`store: the first calls wait until a new cluster of ${layout} is ready`, async () => {
    for (let seed = 1; seed <= 2; seed += 1) {
      let calls: Promise<unknown[]> = Promise.resolve([]);
      const cluster = await VirtualCluster.start(seed, options, undefined, ({ program }) => {
        const { client } = program;
        calls = Promise.all([
          client.kv.set("a", "1").then(({ revision }) => revision > 0),
          client.kv.get("b"),
          client.lock("first", { waitMs: 0 }).then((lock) => lock.release()),
        ]);
        calls.catch(() => {});
      });
      assertEquals(await cluster.settle(calls), [true, null, true]);
    }
  });
}

Deno.test("store: writes take effect once, and watches and locks last, when leaders die", async () => {
  const cluster = await VirtualCluster.start(2);
  const { client } = cluster.program;
  const lock = await cluster.settle(client.lock("writer"));
  const watch = client.kv.watch("n", { after: lock.token });
  let revision = 0;
  for (let round = 0; round < 6; round += 1) {
    // The leadership may just be returning to the server that has restarted.
    await cluster.until("the store has a leader", () => leaderOf(cluster) !== undefined);
    const leader = leaderOf(cluster);
    const write = client.kv.set("n", String(round), { ifRevision: revision, fence: lock });
    const change = watch.next();
    // The leader dies at a later step of the write in each round.
    await cluster.run(round);
    leader.stop("kill");
    ({ revision } = await cluster.settle(write));
    assertEquals(revision, lock.token + round + 1);
    assertEquals((await cluster.settle(change)).value.text(), String(round));
    leader.start();
    await cluster.run(4_000);
  }
  assertEquals([lock.signal.aborted, await cluster.settle(lock.release())], [false, true]);
});

Deno.test("store: it grows from one server to three, unseen by Kafka clients", async () => {
  const cluster = await VirtualCluster.start(3, { ...serversOptions(1), syncMs: [5, 20] });
  const { client: { kv }, sockets } = cluster.program;
  const [first] = cluster.deployment.brokers;
  const { revision } = await cluster.settle(kv.set("a", "1"));
  const kafka = await cluster.settle(RawKafkaClient.connect(first.address, sockets));
  for (const number of [2, 3]) startServer(cluster, number);
  const everything = { timeoutMs: 1_000, topics: null };
  while (storeOn(first)!.raft.membership.voters.length < 3) {
    const moves = await cluster.settle(kafka.ask("ListPartitionReassignments", 0, everything));
    assertEquals(moves.topics, []);
    await cluster.run(100);
    assert(cluster.nowMs < 60_000, "the store gets three voters");
  }
  const described = async (topics: { name: string }[] | null) =>
    (await cluster.settle(kafka.ask("Metadata", 12, { topics }))).topics;
  assertEquals(await described(null), []);
  const [{ partitions }] = await described([{ name: COORDINATOR_TOPIC }]);
  assert(partitions.every(({ partitionIndex }) => partitionIndex !== STORE_PARTITION));
  // A client learns of new servers only while it is in use.
  for (let second = 0; second < 10; second += 1) {
    await cluster.settle(kv.get("a"));
    await cluster.run(1_000);
  }
  first.stop("kill");
  assertEquals((await cluster.settle(kv.get("a")))?.text(), "1");
  assertEquals(await cluster.settle(kv.set("a", "2")), { revision: revision + 1 });
});

Deno.test("store: a replica loads a received snapshot over several turns", async () => {
  const cluster = await VirtualCluster.start(4);
  const { kv } = cluster.program.client;
  await cluster.settle(kv.set("stale", "1"));
  await cluster.run(3_000);
  const lagging = cluster.deployment.brokers.find((one) => one !== leaderOf(cluster))!;
  lagging.stop("kill");
  await cluster.settle(kv.delete("stale"));
  for (let count = 0; count < 100; count += 1) {
    await cluster.settle(kv.set(`k${count % 24}`, new Uint8Array(40_000).fill(count)));
  }
  lagging.start();
  await cluster.until("the replica is open", () => storeOn(lagging) !== undefined);
  const { machine } = storeOn(lagging)!;
  const turns = new Set<number>();
  let turn = 0;
  const preload = machine.preload!.bind(machine);
  machine.restoreParts = () => assert(false, "the snapshot is not loaded in one step");
  machine.preload = function* (parts) {
    const steps = preload(parts);
    for (let step = steps.next();; step = steps.next()) {
      if (step.done) return step.value;
      if (!turns.has(turn)) lagging.clock.nextTurn(() => turn += 1);
      turns.add(turn);
      yield;
    }
  };
  const leader = () => storeOn(leaderOf(cluster))!;
  const last = leader().appliedIndex;
  await cluster.until("the replica has caught up", () => storeOn(lagging)!.appliedIndex >= last);
  assert(turns.size >= 3, `the snapshot was loaded in ${turns.size} turns`);
  assertEquals(machine.checksum!(), leader().machine.checksum!());
});
