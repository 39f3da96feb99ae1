/**
 * This module shares one cluster among the non-destructive tests of a file, because starting a
 * cluster takes longer than such a test.
 */

import { binary, Harness } from "../../tools/harness/harness.ts";
import { type ClusterOptions, QueueCluster } from "../../tools/harness/queue_cluster.ts";

export interface Shared {
  readonly harness: Harness;
  readonly cluster: QueueCluster;
  /** A topic name and a group name that are unique to this test. */
  readonly topic: string;
  readonly group: string;
}

/**
 * Returns a function that declares a test. The first test that runs starts the cluster, which is
 * stopped after the last test.
 */
export function sharedCluster(
  shape: ClusterOptions = {},
): (name: string, test: (shared: Shared) => Promise<void>, ignore?: boolean) => void {
  let harness: Harness | null = null;
  let started: Promise<QueueCluster> | null = null;
  const start = async () => {
    harness = new Harness(await binary());
    return await QueueCluster.started(harness, shape);
  };
  Deno.test.afterAll(async () => await harness?.dispose());
  let tests = 0;
  return (name, test, ignore = false) => {
    tests += 1;
    const names = { topic: `t${tests}`, group: `g${tests}` };
    const fn = async () => {
      const cluster = await (started ??= start());
      await test({ harness: harness!, cluster, ...names });
    };
    // The sanitizers are off because the servers, and the readers of their output, outlive each
    // test.
    Deno.test({ name, fn, ignore, sanitizeOps: false, sanitizeResources: false });
  };
}
