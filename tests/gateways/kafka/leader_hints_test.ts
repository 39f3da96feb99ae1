/** These tests check the leader hints (KIP-951) in Produce and Fetch responses. */

import { assertEquals } from "@std/assert";
import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import { BatchBuilder } from "../../../lib/protocol/batch/batch_writer.ts";
import { kafkaError } from "../../../lib/gateways/kafka/wire/error_codes.ts";
import { ClusterView } from "../../../lib/gateways/kafka/cluster/cluster_view.ts";
import { Dispatcher } from "../../../lib/gateways/kafka/dispatcher.ts";
import { fetchHandler, UnreadResponses } from "../../../lib/gateways/kafka/fetch/fetching.ts";
import { withFetchHints } from "../../../lib/gateways/kafka/cluster/leader_hints.ts";
import { topicIdOf } from "../../../lib/gateways/kafka/cluster/topic_ids.ts";
import { CLUSTER } from "../../broker/cluster.ts";
import { fetchRequest, produceRequest, type RawKafkaClient } from "./client.ts";
import { dispatch, PEER } from "./peer.ts";
import { KafkaWorld } from "./world.ts";

async function produce(client: RawKafkaClient, version: number) {
  const builder = new BatchBuilder();
  builder.add(null, utf8("value"), 1_000);
  const response = await client.ask("Produce", version, produceRequest(builder.finish({})));
  const [{ errorCode, currentLeader }] = response.responses[0].partitionResponses;
  return { errorCode, currentLeader, nodeEndpoints: response.nodeEndpoints };
}

Deno.test("a follower names the leader and its address, unless it cannot reach it", async () => {
  await using world = await KafkaWorld.start(3);
  const client = await world.client("b2");
  const request = { topics: [{ name: "g" }], allowAutoTopicCreation: false };
  const { brokers, topics: [{ partitions: [partition] }] } = await client.ask(
    "Metadata",
    9,
    request,
  );
  const errorCode = kafkaError.notLeaderOrFollower;
  assertEquals(await produce(client, 10), {
    errorCode,
    currentLeader: { leaderId: partition.leaderId, leaderEpoch: partition.leaderEpoch },
    nodeEndpoints: brokers.filter(({ nodeId }) => nodeId === partition.leaderId),
  });
  const withoutHint = { errorCode, currentLeader: undefined, nodeEndpoints: undefined };
  assertEquals(await produce(client, 9), withoutHint);
  world.disconnected = [world.brokers.id("b1")];
  assertEquals(await produce(client, 10), withoutHint);
});

/** The Raft group of a topic that has an id, which the versions of Fetch with hints need. */
const RAFT_GROUP = "p/1/0";

/** Returns a function that fetches from a broker, and returns the error code and the hint. */
async function fetcherAt(world: KafkaWorld, name: string) {
  const host = world.hostOf(name);
  const view = new ClusterView(host);
  await view.read([]);
  const Fetch = withFetchHints(host, view, fetchHandler(host, new UnreadResponses()));
  return async (version: number, { currentLeaderEpoch = -1, isOutside = false } = {}) => {
    const request = fetchRequest(0);
    const partitions = [{ ...request.topics[0].partitions[0], currentLeaderEpoch }];
    const topics = [{ topicId: topicIdOf(CLUSTER, RAFT_GROUP), partitions }];
    const peer = { ...PEER, origin: { ...PEER.origin, isOutside } };
    const dispatcher = new Dispatcher({ Fetch });
    const response = await dispatch(dispatcher, "Fetch", version, { ...request, topics }, peer);
    const [{ errorCode, currentLeader }] = response.responses[0].partitions;
    const addresses = response.nodeEndpoints?.map(({ host, port }) => `${host}:${port}`);
    return [errorCode, currentLeader, addresses];
  };
}

Deno.test("a refused fetch names the leader, with its public address for outside clients", async () => {
  await using world = await KafkaWorld.start(3);
  const { brokers } = world;
  world.publicAddresses = { b1: "outside.example:19001" };
  brokers.assign(["b1", "b2", "b3"], { raftGroupId: RAFT_GROUP, topic: "numbered" });
  const raft = () => brokers.partition("b2", RAFT_GROUP)?.replica.raft;
  await brokers.until("b2 follows b1", () => raft()?.leader === brokers.id("b1"));
  const hint = { leaderId: 1, leaderEpoch: raft()!.term };
  const { notLeaderOrFollower, fencedLeaderEpoch } = kafkaError;
  const inside = [brokers.get("b1").broker.address];
  const atFollower = await fetcherAt(world, "b2");
  assertEquals(await atFollower(16), [notLeaderOrFollower, hint, inside]);
  assertEquals(
    await atFollower(16, { isOutside: true }),
    [notLeaderOrFollower, hint, ["outside.example:19001"]],
  );
  assertEquals(await atFollower(15), [notLeaderOrFollower, undefined, undefined]);
  const atLeader = await fetcherAt(world, "b1");
  const older = { currentLeaderEpoch: hint.leaderEpoch - 1 };
  assertEquals(await atLeader(16, older), [fencedLeaderEpoch, hint, inside]);
});
