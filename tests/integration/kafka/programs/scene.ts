/**
 * This module declares tests that run a program on a dedicated cluster. A test is skipped if its
 * program is unavailable.
 */

import { type Harness, type RunningProcess, skippedIf } from "../../../../tools/harness/harness.ts";
import { asText, QueueCluster } from "../../../../tools/harness/queue_cluster.ts";

export const TIMEOUT_MS = 120_000;

interface TestContext {
  readonly harness: Harness;
  readonly cluster: QueueCluster;
  readonly servers: string;
  readonly start: (...words: readonly string[]) => RunningProcess;
  readonly produce: (topic: string, lines: readonly string[]) => Promise<unknown>;
}

export function test(
  name: string,
  needed: unknown,
  run: (context: TestContext) => Promise<void>,
): void {
  skippedIf(needed === null).test(name, async (harness) => {
    const cluster = await QueueCluster.started(harness, { managers: 1 });
    await run({
      harness,
      cluster,
      servers: cluster.brokerAddresses,
      start: (...words) => harness.startCommand(...words),
      produce: (topic, lines) => cluster.runOk(["produce", topic], asText(lines)),
    });
  });
}
