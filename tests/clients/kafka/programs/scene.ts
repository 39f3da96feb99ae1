/** A test of a program on a cluster of its own; skipped where the program cannot be had. */

import { type Harness, type Running, skippedIf } from "../../../e2e/harness.ts";
import { asText, QueueCluster } from "../../../e2e/queue_cluster.ts";

export const PATIENCE_MS = 120_000;

interface Scene {
  readonly harness: Harness;
  readonly cluster: QueueCluster;
  readonly servers: string;
  readonly start: (...words: readonly string[]) => Running;
  readonly produce: (topic: string, lines: readonly string[]) => Promise<unknown>;
}

export function test(name: string, needed: unknown, run: (scene: Scene) => Promise<void>): void {
  skippedIf(needed === null).test(name, async (harness) => {
    const cluster = await QueueCluster.started(harness, { managers: 1 });
    await run({
      harness,
      cluster,
      servers: cluster.brokerAddresses,
      start: (...words) => harness.startCommand(...words),
      produce: (topic, lines) => cluster.done(["produce", topic], asText(lines)),
    });
  });
}
