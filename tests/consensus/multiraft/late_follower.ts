/** Clusters with small segments, in which a follower lacks more than the logs of the others hold. */

import { assert } from "@std/assert";
import { type Node, TestCluster } from "./cluster.ts";

export const SEGMENT_BYTES = 4_096;
export const BIG = "x".repeat(500);

export async function smallSegments(size: number, seed = 1): Promise<TestCluster> {
  const cluster = new TestCluster(size, ["g"], seed, { segmentBytes: SEGMENT_BYTES });
  await cluster.elected();
  return cluster;
}

/** A cluster whose node `late` lacks more than the others' logs hold. */
export async function withLateFollower(seed = 1): Promise<{ cluster: TestCluster; late: Node }> {
  const cluster = await smallSegments(3, seed);
  const leader = await cluster.elected();
  const [late] = cluster.others(leader);
  cluster.kill(late);
  for (let at = 0; at < 60; at += 1) {
    // The last ones make a snapshot of several chunks.
    await cluster.put(leader, at < 52 ? BIG + at : "y".repeat(600_000));
  }
  assert(cluster.replica(leader).store.firstIndex() > 20, "the log was trimmed");
  return { cluster, late };
}

/** The file of a snapshot that a node is being sent. */
export function arriving(node: Node): boolean {
  return node.disk.list("g0").some((name) => name.includes(".snapshot."));
}
