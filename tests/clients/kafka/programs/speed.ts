/** Java's producer against this tree and against the last release, in turns. */

import { withHarness } from "../../../e2e/harness.ts";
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

async function messagesPerSecond(java: readonly string[], program: string): Promise<number> {
  let rate = 0;
  await withHarness(async (harness) => {
    const cluster = await QueueCluster.started(harness, { managers: 1 });
    await cluster.createTopic("t", 3);
    await cluster.allOk();
    // Unlike the tests, it runs long enough for Java's better compiler.
    const [command, ...machine] = java.filter((word) => !word.includes("TieredStop"));
    const producer = harness.startCommand(
      command,
      ...[...machine, "org.apache.kafka.tools.ProducerPerformance", "--topic", "t"],
      ...["--num-records", String(MESSAGES), "--record-size", "100", "--throughput", "-1"],
      ...["--bootstrap-server", cluster.brokers[0].address],
    );
    const all = new RegExp(`^${MESSAGES} records sent, ([\\d.]+) records/sec`);
    const { text } = await producer.line("stdout", all, { patienceMs: LONGEST_MS });
    rate = Number(all.exec(text)![1]);
  }, program);
  return rate;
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
  const rates: number[][] = [[], []];
  for (let round = 0; round < ROUNDS; round += 1) {
    for (const [at, program] of programs.entries()) {
      const rate = await messagesPerSecond(java, program);
      console.log(`${at === 0 ? "now" : "released"}: ${rate} messages a second`);
      rates[at].push(rate);
    }
  }
  const [now, released] = rates.map((all) => all.sort((one, other) => one - other)[ROUNDS >> 1])
    .map((median) => (Math.round(median / 1_000) * 1_000).toLocaleString("en"));
  const isGood = Math.max(...rates[0]) >= Math.min(...rates[1]);
  return { text: `${now} a second; the last release ${released}`, isGood };
}
