/** These tests check partitions that move, topics that are deleted, and managers that lose disks. */

import { assertEquals } from "@std/assert";
import { join } from "@std/path";
import { assertComplete, Feed } from "../feed.ts";
import { assertFails, eventually, processes } from "../../../tools/harness/harness.ts";
import {
  asText,
  numberedLines,
  QueueCluster,
  type Server,
  withOneManager,
} from "../../../tools/harness/queue_cluster.ts";

async function describe(cluster: QueueCluster, topic: string) {
  const { partitions } = await cluster.json("topic", "describe", topic);
  return partitions as readonly { readonly state: string; readonly voters: readonly string[] }[];
}

async function allOk(cluster: QueueCluster, topic: string): Promise<void> {
  await eventually(`every partition of ${topic} to be ok`, async () => {
    const partitions = await describe(cluster, topic);
    return partitions.every(({ state }) => state === "ok");
  });
}

withOneManager.test("a partition moves away and back, and to brokers that joined later, while messages flow", async (cluster) => {
  const former = [...cluster.brokers];
  const joined = ["b4", "b5", "b6"].map((id) => cluster.addBroker(id));
  await cluster.ready();
  const feed = new Feed(cluster, "t");
  for (const to of ["b4,b2,b3", "b1,b2,b3", "b5,b6,b4"]) {
    await feed.progress(500);
    // Retry, because a broker refuses a new replica while it is still deleting the previous one.
    await eventually("the move", () => cluster.runOk(["cluster", "move", "t/0", "--to", to]));
  }
  await feed.finish();
  assertEquals((await describe(cluster, "t"))[0].voters.toSorted(), ["b4", "b5", "b6"]);
  for (const broker of former) await cluster.waitForReplicaCount(broker, 0);
  for (const broker of joined) await cluster.waitForReplicaCount(broker, 1);
  for (const broker of former) await broker.process.kill();
  await assertComplete(cluster, feed.sentCount);
});

processes.test("a deleted topic is removed from every disk, including that of a broker that was down", async (harness) => {
  const cluster = await QueueCluster.withTopic(harness, 2, { managers: 1 });
  await cluster.runOk(["produce", "t"], asText(numberedLines(0, 100)));
  const [away, ...present] = cluster.brokers;
  await cluster.waitForReplicaCount(away, 2);
  await away.process.kill();
  await cluster.runOk(["topic", "delete", "t"]);
  for (const broker of present) await cluster.waitForReplicaCount(broker, 0);
  await cluster.createTopic("t");
  assertEquals(await cluster.runOk(["consume", "t"]), "", "the name is the same, the topic not");
  cluster.restart(away);
  await cluster.waitForReplicaCount(away, 1);
  assertFails(await cluster.run(["topic", "delete", "other"]), 1, "no_such_topic");
});

/** Corrupts the middle of a manager's log, well before the synced position. */
function corruptLog(directory: string): void {
  const [group] = [...Deno.readDirSync(join(directory, "groups"))].map(({ name }) => name);
  const files = [...Deno.readDirSync(join(directory, "groups", group))].map(({ name }) => name);
  const segment = join(directory, "groups", group, files.filter((f) => f.endsWith("segment"))[0]);
  const bytes = Deno.readFileSync(segment);
  bytes[400] ^= 0xff;
  Deno.writeFileSync(segment, bytes);
}

/** Returns a manager's status according to the leader. */
async function manager(cluster: QueueCluster, server: Server) {
  const { managers } = JSON.parse((await cluster.run(["cluster", "status", "--json"])).stdout);
  return managers.find(({ id }: { id: string }) => id === server.id);
}

const lose = (directory: string) => Deno.removeSync(directory, { recursive: true });

processes.test("managers whose disks are lost or rotted rejoin and count towards the majority", async (harness) => {
  const cluster = await QueueCluster.withTopic(harness, 3);
  for (const [at, damage] of [corruptLog, lose].entries()) {
    const victim = cluster.managers[at];
    const former = await manager(cluster, victim);
    await victim.process.kill();
    damage(join(cluster.data, victim.id));
    cluster.restart(victim);
    await eventually("another identity to have its place", async () => {
      const { replicaId, role } = await manager(cluster, victim);
      return (replicaId !== former.replicaId && role === "follower");
    });
    // The manager is shown as a voter from the start of the joint configuration, which still needs
    // the other manager. A successful write shows that the change is complete.
    await cluster.createTopic(`u${at}`);
  }
  await cluster.managers[2].process.kill();
  assertEquals(await cluster.runOk(["topic", "list"]), "t\nu0\nu1\n");
  await cluster.createTopic("more");
  await allOk(cluster, "t");
});
