/** Java's producer against this tree and against the last release, in turns. */

import { inTurn, median, whole } from "../../../bench/figures.ts";
import { type Harness, withHarness } from "../../../e2e/harness.ts";
import { QueueCluster } from "../../../e2e/queue_cluster.ts";
import {
  buildPresent,
  buildReleased,
  hasSources,
  RELEASED,
  temporaryDirectory,
} from "../../../releases/builds.ts";
import { findJavaPrograms } from "../java.ts";

const ROUNDS = 3;
const MESSAGES = 3_000_000;
const LONGEST_MS = 300_000;

async function messagesPerSecond(harness: Harness, java: readonly string[]): Promise<number> {
  const cluster = await QueueCluster.withTopic(harness, 3, { managers: 1 });
  await cluster.allOk();
  const producer = harness.startCommand(
    // Unlike the tests, it runs long enough for Java's better compiler.
    ...java.filter((word) => !word.includes("TieredStop")),
    ...["org.apache.kafka.tools.ProducerPerformance", "--topic", "t"],
    ...["--num-records", String(MESSAGES), "--record-size", "100", "--throughput", "-1"],
    ...["--bootstrap-server", cluster.brokers[0].address],
  );
  const all = new RegExp(`^${MESSAGES} records sent, ([\\d.]+) records/sec`);
  const { text } = await producer.line("stdout", all, { patienceMs: LONGEST_MS });
  console.log(`${harness.binary}: ${text}`);
  return Number(all.exec(text)![1]);
}

/**
 * The medians in words; not good where each round was slower than each of the release. Null where this
 * machine lacks Java or the release.
 */
export async function compareSpeed(): Promise<{ text: string; isGood: boolean } | null> {
  const java = await findJavaPrograms();
  if (java === null || !hasSources(RELEASED)) return null;
  const directory = temporaryDirectory();
  const programs = [await buildPresent(directory, "now"), await buildReleased(directory, RELEASED)];
  const measure = (program: string) => withHarness((one) => messagesPerSecond(one, java), program);
  const rates = await inTurn(ROUNDS, programs, measure);
  const [now, released] = rates.map((all) => whole(Math.round(median(all) / 1_000) * 1_000));
  const isGood = Math.max(...rates[0]) >= Math.min(...rates[1]);
  return { text: `${now} a second; the last release ${released}`, isGood };
}
