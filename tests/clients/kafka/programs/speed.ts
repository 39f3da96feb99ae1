/**
 * This module measures Kafka's Java producer alternately against this build and the last release.
 */

import { formatInteger, measureInterleaved, median } from "../../../bench/figures.ts";
import { type Harness, withHarness } from "../../../e2e/harness.ts";
import { QueueCluster } from "../../../e2e/queue_cluster.ts";
import {
  buildCurrent,
  buildReleased,
  hasSources,
  LEVEL_1_RELEASE,
} from "../../../releases/builds.ts";
import { temporaryDirectory } from "../../../surroundings.ts";
import { findJavaPrograms } from "../java.ts";

const ROUNDS = 3;
const MESSAGES = 3_000_000;
const TIMEOUT_MS = 300_000;

async function messagesPerSecond(harness: Harness, java: readonly string[]): Promise<number> {
  const cluster = await QueueCluster.withTopic(harness, 3, { managers: 1 });
  await cluster.allOk();
  const producer = harness.startCommand(
    // Unlike the tests, this load runs long enough to benefit from the JVM's optimising compiler.
    ...java.filter((word) => !word.includes("TieredStop")),
    ...["org.apache.kafka.tools.ProducerPerformance", "--topic", "t"],
    ...["--num-records", String(MESSAGES), "--record-size", "100", "--throughput", "-1"],
    ...["--bootstrap-server", cluster.brokers[0].address],
  );
  const all = new RegExp(`^${MESSAGES} records sent, ([\\d.]+) records/sec`);
  const { text } = await producer.line("stdout", all, { timeoutMs: TIMEOUT_MS });
  console.log(`${harness.binary}: ${text}`);
  return Number(all.exec(text)![1]);
}

/**
 * Returns the medians as text. The comparison fails if every round was slower than every round of
 * the release. Returns null if Java or the release is unavailable.
 */
export async function compareSpeed(): Promise<{ text: string; isGood: boolean } | null> {
  const java = await findJavaPrograms();
  if (java === null || !hasSources(LEVEL_1_RELEASE)) return null;
  const directory = temporaryDirectory();
  const programs = [
    await buildCurrent(directory, "now"),
    await buildReleased(directory, LEVEL_1_RELEASE),
  ];
  const measure = (program: string) => withHarness((one) => messagesPerSecond(one, java), program);
  const rates = await measureInterleaved(ROUNDS, programs, measure);
  const [now, released] = rates.map((all) =>
    formatInteger(Math.round(median(all) / 1_000) * 1_000)
  );
  const isGood = Math.max(...rates[0]) >= Math.min(...rates[1]);
  return { text: `${now} a second; the last release ${released}`, isGood };
}
