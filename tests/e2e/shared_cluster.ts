/** One cluster for the tests of a file that do not harm it: its start takes longer than such a test. */

import { binary, Harness } from "./harness.ts";
import { type ClusterShape, QueueCluster } from "./queue_cluster.ts";

export interface Shared {
  readonly harness: Harness;
  readonly cluster: QueueCluster;
  /** Names that are this test's own. */
  readonly topic: string;
  readonly group: string;
}

/**
 * Gives a function that declares a test. The first one that runs starts the cluster; it is stopped
 * after the last.
 */
export function sharedCluster(
  shape: ClusterShape = {},
): (name: string, test: (shared: Shared) => Promise<void>) => void {
  let harness: Harness | null = null;
  let started: Promise<QueueCluster> | null = null;
  const start = async () => {
    harness = new Harness(await binary());
    return await QueueCluster.started(harness, shape);
  };
  Deno.test.afterAll(async () => await harness?.dispose());
  let tests = 0;
  return (name, test) => {
    tests += 1;
    const names = { topic: `t${tests}`, group: `g${tests}` };
    const fn = async () => {
      const cluster = await (started ??= start());
      await test({ harness: harness!, cluster, ...names });
    };
    // The servers outlive each test, and so does the reading of what they print.
    Deno.test({ name, fn, sanitizeOps: false, sanitizeResources: false });
  };
}
