/** These tests check what a fetch session with `read_committed` receives around transactions. */

import { assert, assertEquals } from "@std/assert";
import { int64At } from "../../../lib/base/encoding/bytes.ts";
import { BATCH_PREFIX_BYTES, field } from "../../../lib/protocol/batch/batch_header.ts";
import { encodeCommand } from "../../../lib/partition/commands.ts";
import { isMarker } from "../../../lib/gateways/kafka/fetch/abort_markers.ts";
import type { Machine } from "../../../lib/verify/sim/deployment/machine.ts";
import { fetchRequest } from "../../gateways/kafka/client.ts";
import { type Connection, KafkaCluster, succeed, TOPIC } from "./kafka_cluster.ts";

const MAX_WAIT_MS = 800;

/** Returns a function that fetches in one session, and describes the batches that it receives. */
function sessionOn(connection: Connection) {
  const session = { sessionId: 0, sessionEpoch: 0 };
  return async (offset?: number) => {
    const options = { topic: TOPIC, isolationLevel: 1, maxWaitMs: MAX_WAIT_MS, ...session };
    const request = fetchRequest(offset ?? 0, options);
    const topics = offset === undefined ? [] : request.topics;
    const { sessionId, responses } = await connection.ask("Fetch", 12, { ...request, topics });
    Object.assign(session, { sessionId, sessionEpoch: session.sessionEpoch + 1 });
    const partition = responses.at(0)?.partitions[0];
    assertEquals(partition?.errorCode ?? 0, 0);
    const batches: string[] = [];
    for (let rest = partition?.records ?? new Uint8Array(); rest.length > 0;) {
      batches.push(`${isMarker(rest) ? "marker" : "batch"} ${int64At(rest, field.baseOffset)}`);
      const length = new DataView(rest.buffer, rest.byteOffset).getInt32(field.length);
      rest = rest.subarray(BATCH_PREFIX_BYTES + length);
    }
    return batches;
  };
}

function replicaOn({ time }: KafkaCluster, broker: Machine) {
  const { raftGroupId } = time.deployment.metadata!.topics.get(TOPIC)!.partitions[0];
  return broker.replicas().find(({ group }) => group.split("@")[0] === raftGroupId)!;
}

Deno.test("a session passes a gap, but not the open transaction behind it", async () => {
  const cluster = await KafkaCluster.start();
  const connection = await cluster.connect();
  const producer = await connection.init();
  const write = (sequence: number, value: string) =>
    succeed(
      () => connection.addPartition(producer),
      () => connection.produce(producer, sequence, value),
    );
  await write(0, "kept");
  await succeed(() => connection.end(producer, "commit"));
  const leader = replicaOn(cluster, cluster.leaderOf(TOPIC, 0));
  await cluster.time.settle(leader.propose(encodeCommand({ kind: "advance", offset: 10 })));
  await write(1, "open");
  const fetch = sessionOn(await cluster.connect());
  assertEquals([await fetch(0), await fetch(1), await fetch(10)], [["batch 0"], ["marker 9"], []]);
  await succeed(() => connection.end(producer, "commit"));
  assertEquals(await fetch(), ["batch 10"]);
});

Deno.test("an outcome that woke no replica reaches a session, and survives a failover", async () => {
  for (const outcome of ["commit", "abort"] as const) {
    const cluster = await KafkaCluster.start();
    const { time } = cluster;
    const broker = cluster.leaderOf(TOPIC, 0);
    const [leader, follower] = [broker, cluster.otherThan(broker)].map((one) =>
      replicaOn(cluster, one)
    );
    const connection = await cluster.connect();
    const producer = await connection.init();
    await succeed(
      () => connection.addPartition(producer),
      () => connection.produce(producer, 0, "first"),
    );
    const fetch = sessionOn(await cluster.connect());
    assertEquals([await fetch(0), await fetch()], [[], []]);
    await time.until("the partition is quiescent", () => leader.quiescent && follower.quiescent);
    await succeed(() => connection.end(producer, outcome));
    const expected = [outcome === "commit" ? "batch 0" : "marker 0"];
    assertEquals(await fetch(), expected);
    assert(leader.quiescent && follower.appliedIndex < leader.appliedIndex);
    broker.stop("power");
    await time.until("another broker leads", () => cluster.leaderOf(TOPIC, 0) !== undefined);
    assertEquals(await sessionOn(await cluster.connect())(0), expected);
  }
});
