/**
 * These tests run clusters on virtual time whose servers are behind port mappings or all change
 * their addresses.
 */

import { assertEquals, assertRejects } from "@std/assert";
import { TrilogError } from "../../lib/base/errors.ts";
import { newCounters } from "../../lib/consensus/net/reports/counters.ts";
import { clientPolicy } from "../../lib/consensus/net/handshake/handshake.ts";
import { MappedRpcClient } from "../../lib/consensus/net/addresses/mapped_client.ts";
import type { Sockets } from "../../lib/consensus/net/socket.ts";
import { nodeStatusCodec, STATUS_METHOD } from "../../lib/consensus/node/protocol.ts";
import { raftGroupName } from "../../lib/broker/replicas/replica_manifest.ts";
import { Client } from "../../lib/client/client.ts";
import { addressHints } from "../../lib/cli/cluster/address_hints.ts";
import { ClientProcess, readAll } from "../../lib/verify/sim/deployment/clients.ts";
import { identityFrom, METADATA_GROUP } from "../../lib/verify/sim/deployment/machine.ts";
import type { DeploymentOptions } from "../../lib/verify/sim/deployment/options.ts";
import type { ServerMachine } from "../../lib/verify/sim/deployment/servers.ts";
import { RawKafkaClient } from "../gateways/kafka/client.ts";
import { VirtualCluster } from "../support/virtual_cluster.ts";

const INNER = ["s1:7000", "s2:7000", "s3:7000"];
const OUTER = ["localhost:19001", "localhost:19002", "localhost:19003"];
const THREE = { initialMembers: 3 };
const PARTITIONS = [0, 1, 2];

async function threeServers(more: Partial<DeploymentOptions> = {}): Promise<VirtualCluster> {
  const cluster = await VirtualCluster.start(1, { growth: THREE, ...more });
  await cluster.settle(cluster.createTopic("t", PARTITIONS.length));
  return cluster;
}

/** Restarts the servers one after the other with `--public`. */
async function publish(cluster: VirtualCluster): Promise<void> {
  for (const [at, machine] of cluster.deployment.brokers.entries()) {
    machine.stop("kill");
    machine.publicAddress = OUTER[at];
    machine.start();
    await cluster.until("it has registered", () => machine.broker?.registering === null);
  }
}

/**
 * A program on the host machine. It reaches only the published ports, and other packets are
 * dropped.
 */
class Host {
  readonly ports = new Map(OUTER.map((outer, at) => [outer, INNER[at]]));
  readonly program: ClientProcess;
  readonly sockets: Sockets;

  /** Servers see its connections as coming from loopback, as they do behind a tunnel. */
  constructor(cluster: VirtualCluster) {
    this.program = new ClientProcess(cluster.deployment, "127.0.0.1", cluster.random.fork());
    const { sockets } = this.program;
    const connect = (address: string) =>
      this.ports.has(address)
        ? sockets.connect(this.ports.get(address)!)
        : new Promise<never>(() => {});
    this.sockets = { ...sockets, connect };
  }

  client(bootstrap: readonly string[]): Client {
    const { program: { clock, random }, sockets } = this;
    const newRequestId = () => identityFrom(random);
    return Client.unconnected({ bootstrap, clock, random, sockets, newRequestId });
  }

  caller(bootstrap: readonly string[]): MappedRpcClient {
    const { program: { clock, random }, sockets } = this;
    const policy = clientPolicy("test", undefined, () => identityFrom(random));
    const counters = newCounters();
    return new MappedRpcClient({ bootstrap, policy, clock, random, sockets, counters });
  }
}

function sendToAll(cluster: VirtualCluster, client: Client, value: string): Promise<unknown> {
  const producer = client.producer({ deliveryMs: 30_000 });
  const sent = PARTITIONS.map((partition) => producer.send("t", { value, partition }));
  return cluster.settle(Promise.all(sent));
}

async function assertStored(cluster: VirtualCluster, expected: readonly string[]): Promise<void> {
  const reader = new ClientProcess(cluster.deployment, "reader", cluster.random.fork());
  for (const partition of PARTITIONS) {
    const { values } = await cluster.settle(readAll(reader, "t", partition));
    assertEquals([...values.values()], expected);
  }
}

async function nameAt(caller: MappedRpcClient, address: string): Promise<string> {
  const status = await caller.call(address, STATUS_METHOD, null, { deadlineMs: 3_000 });
  return nodeStatusCodec.decode(status, "status").name;
}

/** Returns every address in the responses of the Kafka broker at `address`, by request type. */
async function kafkaAddresses(sockets: Sockets, address: string) {
  using client = await RawKafkaClient.connect(address, sockets);
  const texts = (nodes: readonly { readonly host: string; readonly port: number }[]) =>
    nodes.map(({ host, port }) => `${host}:${port}`).sort();
  const metadata = await client.ask("Metadata", 9, { topics: [] });
  const described = await client.ask("DescribeCluster", 0, {
    includeClusterAuthorizedOperations: false,
  });
  const quorum = await client.ask("DescribeQuorum", 2, { topics: [] });
  const coordinatorKeys = Array.from({ length: 20 }, (_, at) => `group-${at}`);
  const { coordinators } = await client.ask("FindCoordinator", 4, { coordinatorKeys });
  return [
    texts(metadata.brokers),
    texts(described.brokers),
    texts(quorum.nodes.flatMap(({ listeners }) => listeners)),
    [...new Set(texts(coordinators))],
  ];
}

Deno.test("a client that is given the published ports needs no setting, also when a leader dies", async () => {
  const cluster = await threeServers();
  const client = new Host(cluster).client(OUTER);
  await sendToAll(cluster, client, "before");
  const [partition] = (await cluster.settle(client.topic("t"))).partitions;
  cluster.deployment.leader(raftGroupName(partition))!.machine.stop("kill");
  await sendToAll(cluster, client, "after");
  await assertStored(cluster, ["before", "after"]);
});

Deno.test("a client that is given one published port finds the others by their public addresses", async () => {
  const cluster = await threeServers();
  await publish(cluster);
  const host = new Host(cluster);
  await sendToAll(cluster, host.client([OUTER[0]]), "found");
  await assertStored(cluster, ["found"]);
});

Deno.test("a call is not sent to another server that answers at a published port later", async () => {
  const cluster = await threeServers();
  const host = new Host(cluster);
  const caller = host.caller(OUTER);
  await cluster.settle(caller.connect(OUTER[0]));
  const names = () => cluster.settle(Promise.all(INNER.map((inner) => nameAt(caller, inner))));
  assertEquals(await names(), ["s1", "s2", "s3"]);
  const swapped = cluster.deployment.brokers.slice(0, 2);
  for (const machine of swapped) machine.stop("kill");
  host.ports.set(OUTER[0], INNER[1]).set(OUTER[1], INNER[0]);
  for (const machine of swapped) machine.start();
  await cluster.run(1_000);
  const first = () => cluster.settle(nameAt(caller, INNER[0]));
  const { code } = await assertRejects(first, TrilogError, "another server answers");
  assertEquals(code, "unavailable");
  assertEquals(await names(), ["s1", "s2", "s3"]);
});

Deno.test("Kafka clients inside and outside get different addresses at the same time", async () => {
  const cluster = await threeServers();
  const host = new Host(cluster);
  const hints = async () => {
    const caller = host.caller(OUTER);
    await cluster.settle(caller.connect(OUTER[1]));
    return await cluster.settle(addressHints(caller, [OUTER[1]], host.program.clock));
  };
  assertEquals(await hints(), [
    "Kafka clients cannot use s2 from this machine: the server is reached at localhost:19002, " +
    "but announces s2:7000. Start it with --public localhost:19002",
  ]);
  await publish(cluster);
  await cluster.run(1_000);
  assertEquals(await hints(), []);
  const [outside, inside] = await cluster.settle(Promise.all([
    kafkaAddresses(host.sockets, OUTER[0]),
    kafkaAddresses(cluster.program.sockets, INNER[0]),
  ]));
  assertEquals(outside, Array(4).fill(OUTER));
  assertEquals(inside, Array(4).fill(INNER));
});

/** Starts all machines at other ports; the `--join` of each server names all of them. */
function startElsewhere({ deployment }: VirtualCluster): void {
  for (const machine of deployment.machines) machine.changeAddress();
  const join = deployment.machines.map(({ address }) => address);
  if (deployment.options.growth !== null) {
    for (const server of deployment.machines) (server as ServerMachine).join = join;
  }
  for (const machine of deployment.machines) machine.start();
}

for (const growth of [THREE, null]) {
  for (const how of ["stopped", "killed"]) {
    const who = growth === null ? "managers and brokers" : "servers";
    Deno.test(`all ${who} change their addresses at once after they were ${how}`, async () => {
      const cluster = await threeServers({ growth });
      const { deployment } = cluster;
      await sendToAll(cluster, cluster.program.client, "old");
      for (const machine of deployment.machines) {
        if (how === "killed") machine.stop("kill");
        else await cluster.settle(machine.stopGracefully());
      }
      startElsewhere(cluster);
      const { client } = new ClientProcess(deployment, "later", cluster.random.fork());
      await sendToAll(cluster, client, "new");
      await assertStored(cluster, ["old", "new"]);
      await cluster.run(3_000);
      const { managers, brokers } = await cluster.settle(client.refresh());
      const recorded = new Set([...managers, ...brokers].map(({ address }) => address));
      assertEquals(recorded, new Set(deployment.machines.map(({ address }) => address)));
    });
  }
}

Deno.test("a server without a leader looks for moved members although its own address is recorded", async () => {
  const cluster = await threeServers();
  const { deployment } = cluster;
  const [s1, s2] = deployment.machines as readonly ServerMachine[];
  await cluster.run(1_000);
  for (const machine of deployment.machines) machine.stop("kill");
  s2.changeAddress();
  s1.join = [s1.address, s2.address];
  s1.start();
  s2.start();
  // s2 dials nobody, as if its log had its own new address and an outdated one of s1.
  const { caller, peers } = s2.serverOf(METADATA_GROUP)!;
  caller.close();
  peers.forget(s1.lastIdIn(METADATA_GROUP)!);
  await cluster.until("a leader", () => deployment.leader(METADATA_GROUP) !== null);
});
