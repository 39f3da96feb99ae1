/**
 * These tests check the brokers, leaders and topics that Metadata and DescribeTopicPartitions
 * report.
 */

import { assert, assertEquals } from "@std/assert";
import type { ServedPartition } from "../../../lib/broker/served_partition.ts";
import { ClusterView } from "../../../lib/gateways/kafka/cluster/cluster_view.ts";
import { Dispatcher } from "../../../lib/gateways/kafka/dispatcher.ts";
import { kafkaError } from "../../../lib/gateways/kafka/wire/error_codes.ts";
import type { KafkaRequest } from "../../../lib/gateways/kafka/messages/mod.ts";
import {
  describeTopicPartitionsHandler,
  metadataHandler,
} from "../../../lib/gateways/kafka/cluster/metadata.ts";
import { TopicConfigs } from "../../../lib/gateways/kafka/settings/topic_configs.ts";
import { nodeNumbersMethod } from "../../../lib/protocol/mod.ts";
import { COORDINATOR_TOPIC } from "../../../lib/protocol/jobs/work.ts";
import { VirtualClock } from "../../support/virtual_time.ts";
import { batchOf } from "../../partition/support.ts";
import { produceRequest } from "./client.ts";
import { dispatch, HOST, PEER } from "./peer.ts";
import { KafkaWorld, withClient } from "./world.ts";

/**
 * Returns a function that requests metadata, and returns the leader of the first partition and how
 * long the response took.
 */
function leaderProbe(clock: VirtualClock, overrides: object) {
  const host = { ...HOST, clock, ...overrides };
  const Metadata = metadataHandler(host, new ClusterView(host), new TopicConfigs(host));
  const dispatcher = new Dispatcher({ Metadata });
  return async (topics: readonly { readonly name: string }[] | null) => {
    const startMs = clock.monotonicMs();
    const request = { topics, allowAutoTopicCreation: false };
    const response = await clock.settle(dispatch(dispatcher, "Metadata", 8, request));
    const { leaderId } = response.topics[0].partitions[0];
    return { leaderId, tookMs: clock.monotonicMs() - startMs };
  };
}

Deno.test("while a client waits for a leader, the managers are polled at intervals", async () => {
  const clock = new VirtualClock();
  const broker = { id: "b1", replicaId: "r", address: "127.0.0.1:9", rack: "", alive: true };
  const partition = { partition: 0, raftGroupId: "p", epoch: 1, replicas: ["r"], leader: null };
  const settings = { retentionBytes: 0, retentionMs: 0 };
  const topic = { name: "new", settings, partitions: [{ ...partition, leaderTerm: 0 }] };
  const cluster = { clusterId: "c", version: 1, topics: [topic], brokers: [broker], managers: [] };
  let asked = 0;
  const managers = {
    request({ name }: { readonly name: string }) {
      if (name === nodeNumbersMethod.name) {
        return Promise.resolve({ nodes: [{ id: "b1", number: 1 }] });
      }
      asked += 1;
      return Promise.resolve(cluster);
    },
  };
  const { leaderId, tookMs } = await leaderProbe(clock, { managers })([{ name: "new" }]);
  assertEquals(leaderId, 1);
  assert(tookMs >= 5_000, "time for the replicas to find a leader");
  assert(asked > 5 && asked < 30, `asked ${asked} times`);
});

Deno.test("metadata waits for a lost leader to be replaced, but not again after a wait has timed out", async () => {
  const clock = new VirtualClock();
  const brokers = ["b1", "b2"].map((id) => {
    return { id, replicaId: id, address: "127.0.0.1:9", rack: "", alive: true };
  });
  const group = { raftGroupId: "p", epoch: 1 };
  const partition = { partition: 0, ...group, replicas: ["b1", "b2"], leader: "b3" };
  const topics = [{ name: "t", partitions: [{ ...partition, leaderTerm: 1 }] }];
  const nodes = brokers.map(({ id }, at) => ({ id, number: at + 1 }));
  const managers = { request: () => Promise.resolve({ clusterId: "c", topics, brokers, nodes }) };
  const raft = { term: 1, leader: null as string | null };
  const ask = leaderProbe(clock, { managers, served: () => ({ ...group, replica: { raft } }) });
  const named = async () => {
    const { leaderId, tookMs } = await ask(null);
    return { leaderId, hasWaited: tookMs >= 100 };
  };
  clock.after(100, () => raft.leader = "b2");
  assertEquals(await named(), { leaderId: 2, hasWaited: true });
  raft.leader = null;
  assertEquals(await named(), { leaderId: 1, hasWaited: true });
  assertEquals(await named(), { leaderId: 1, hasWaited: false });
});

Deno.test("a topic is reported although its permission is revoked while the request waits", async () => {
  const nodes = [{ id: "b1", number: 1 }];
  const brokers = [{ id: "b1", replicaId: "b1", address: "127.0.0.1:9", rack: "", alive: true }];
  let isGranted = true;
  const managers = {
    request(_: unknown, request: { readonly topics?: readonly string[] }) {
      isGranted = false;
      const topics = request.topics?.map((name) => ({ name, partitions: [] }));
      return Promise.resolve({ clusterId: "c", topics, brokers, nodes });
    },
  };
  const clock = new VirtualClock();
  const host = { ...HOST, clock, ...{ managers } as object };
  const Metadata = metadataHandler(host, new ClusterView(host), new TopicConfigs(host));
  const dispatcher = new Dispatcher({ Metadata });
  const peer = { ...PEER, allows: () => isGranted };
  const errorCodes = async () => {
    const request = { topics: [{ name: "t" }], allowAutoTopicCreation: false };
    const response = await clock.settle(dispatch(dispatcher, "Metadata", 8, request, peer));
    return response.topics.map(({ errorCode }) => errorCode);
  };
  assertEquals(await errorCodes(), [kafkaError.none]);
  assertEquals(await errorCodes(), [kafkaError.topicAuthorizationFailed]);
});

Deno.test("a broker that cannot be dialled is no coordinator, although its connection is still open", async () => {
  await using world = await KafkaWorld.start(3);
  const host = { ...world.hostOf("b1"), hasConnection: () => true };
  const hasFailedDial = (replicaId: string) => replicaId === world.brokers.id("b2");
  const { alive } = await new ClusterView({ ...host, hasFailedDial }).coordinators();
  assertEquals(alive.map(({ isConnected }) => isConnected), [true, false, true]);
});

Deno.test("the epoch of a replica that awaits removal is not reported for the topic that replaces it", () => {
  const raft = { term: 9, leader: "old" };
  const served = () =>
    ({ raftGroupId: "p", epoch: 1, replica: { raft } }) as unknown as ServedPartition;
  const view = new ClusterView({ ...HOST, served, hasConnection: () => true });
  const leaderIn = (raftGroupId: string, epoch: number) =>
    view.leaderOf("t", {
      partition: 0,
      raftGroupId,
      epoch,
      replicas: [],
      leader: "new",
      leaderTerm: 2,
    });
  assertEquals(leaderIn("p", 1), { replicaId: "old", epoch: 9 });
  assertEquals(leaderIn("recreated", 1), { replicaId: "new", epoch: 2 });
  assertEquals(leaderIn("p", 2), { replicaId: "new", epoch: 2 }, "after a recovery with loss");
});

withClient.test(
  "a requested topic is created automatically, and reported once it has a leader",
  async (client, world) => {
    const codes = async (name: string, allowAutoTopicCreation: boolean) => {
      const request = { topics: [{ name }], allowAutoTopicCreation };
      const { topics } = await client.ask("Metadata", 8, request);
      return topics.map(({ errorCode, partitions }) => [errorCode, partitions.length]);
    };
    assertEquals(await codes("new", false), [[kafkaError.unknownTopicOrPartition, 0]]);
    assertEquals(await codes("new", true), [[kafkaError.none, 1]]);
    assertEquals(world.created, ["new"]);
    assert(world.brokers.partition("b1", "new")?.replica.isLeader, "the topic has its leader");
    assertEquals(await codes("no/name", false), [[kafkaError.invalidTopic, 0]]);
    world.deleted = ["gone"];
    assertEquals(await codes("gone", true), [[kafkaError.unknownTopicOrPartition, 0]]);
    world.deleted = [];
    assertEquals(await codes("gone", true), [[kafkaError.none, 1]]);
    const topics = [{ name: "no/name" }, { name: "beside" }];
    const both = await client.ask("Metadata", 8, { topics, allowAutoTopicCreation: true });
    assertEquals(both.topics.map(({ name, errorCode }) => [name, errorCode]), [
      ["beside", kafkaError.none],
      ["no/name", kafkaError.invalidTopic],
    ]);
  },
);

Deno.test("a dead broker is not an in-sync replica, and no client is sent to it", async () => {
  await using world = await KafkaWorld.start(2);
  world.dead = ["b2"];
  using client = await world.client("b1");
  const { brokers, topics } = await client.ask("Metadata", 8, { topics: null });
  assertEquals(brokers.map(({ nodeId }) => nodeId), [1]);
  const [{ leaderId, replicaNodes, isrNodes, offlineReplicas }] = topics[0].partitions;
  assertEquals([leaderId, replicaNodes, isrNodes, offlineReplicas], [1, [1, 2], [1], [2]]);
  const cluster = await client.ask("DescribeCluster", 0, {
    includeClusterAuthorizedOperations: false,
  });
  assertEquals(cluster.brokers.map(({ brokerId }) => brokerId), [1]);
});

Deno.test("attack: a client writes to the internal topic that stores group state", async () => {
  await using world = await KafkaWorld.start(1);
  await world.found("p/9/0", COORDINATOR_TOPIC);
  using client = await world.client("b1");
  const { responses } = await client.ask(
    "Produce",
    7,
    produceRequest(batchOf(1), 1, COORDINATOR_TOPIC),
  );
  const [{ errorCode }] = responses[0].partitionResponses;
  assertEquals(errorCode, kafkaError.invalidTopic);
});

type Request = KafkaRequest<"DescribeTopicPartitions">;

Deno.test("pages of any size list each partition and each missing topic exactly once", async () => {
  const topic = (name: string, count: number) => ({
    name,
    errorCode: count === 0 ? 3 : 0,
    partitions: Array.from({ length: count }, (_, partitionIndex) => {
      return { errorCode: 0, partitionIndex, leaderId: 1, replicaNodes: [1], isrNodes: [1] };
    }),
  });
  const topics = [topic("c", 2), topic("a", 3), topic("b", 0)];
  const describe = describeTopicPartitionsHandler(() => ({ brokers: [], topics }));
  for (const responsePartitionLimit of [1, 2, 3, 4, 5, 6]) {
    const seen: string[] = [];
    let cursor: Request["cursor"] = null;
    let pages = 0;
    do {
      const request: Request = { topics: [], responsePartitionLimit, cursor };
      const page = (await describe(request, { version: 0, clientId: null, peer: PEER }))!;
      for (const { name, errorCode, partitions } of page.topics) {
        if (errorCode !== 0) seen.push(`no ${name}`);
        seen.push(...partitions.map(({ partitionIndex }) => `${name}${partitionIndex}`));
      }
      cursor = page.nextCursor;
      pages += 1;
    } while (cursor !== null);
    assertEquals(seen, ["a0", "a1", "a2", "no b", "c0", "c1"]);
    assertEquals(pages, Math.ceil(5 / responsePartitionLimit));
  }
});
