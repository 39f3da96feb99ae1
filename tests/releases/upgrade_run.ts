/**
 * This script (`deno task upgrade`) replaces the servers of a cluster of the last release one by
 * one and then raises the feature level, while `trilog bench` of both builds runs against the
 * cluster. It exits with status 1 if a client saw an error, and records the result in
 * tests/README.md. It needs a clone with full history.
 */

import { temporaryDirectory } from "../surroundings.ts";
import { nowMs, withHarness } from "../e2e/harness.ts";
import { QueueCluster } from "../e2e/queue_cluster.ts";
import { recordResult } from "../readme_table.ts";
import { buildCurrent, buildReleased, hasSources, LEVEL_2_RELEASE } from "./builds.ts";
import { replace, settled } from "./upgrading.ts";

const MESSAGES = 5_000;
/** The time limit for one run of `trilog bench`, which allows for a busy machine. */
const TIMEOUT_MS = 600_000;

interface Figures {
  readonly messages: number;
  readonly maxMs: number;
}

if (!hasSources(LEVEL_2_RELEASE)) {
  console.error(
    `Cannot upgrade: this clone lacks commit ${LEVEL_2_RELEASE}; git fetch --unshallow`,
  );
  Deno.exit(2);
}
const directory = temporaryDirectory();
const old = await buildReleased(directory, LEVEL_2_RELEASE);
const present = await buildCurrent(directory, "present");

const errors: string[] = [];

await withHarness(async (harness) => {
  const cluster = new QueueCluster(harness);
  await settled(cluster);
  const startMs = nowMs();
  const say = (text: string) =>
    console.log(`${((nowMs() - startMs) / 1_000).toFixed(1).padStart(5)} s  ${text}`);
  const runs: Figures[] = [];
  let isOver = false;
  const work = async (build: string) => {
    while (!isOver) {
      const words = ["bench", "produce", "--json", "--messages", String(MESSAGES)];
      const bench = harness.startCommand(build, ...words, "--bootstrap", cluster.bootstrap);
      if (await bench.status(TIMEOUT_MS) === 0) runs.push(JSON.parse(bench.text("stdout")));
      else errors.push(bench.text("stderr").trim());
    }
  };
  const working = Promise.all([old, present].map(work));
  say(`six servers of ${LEVEL_2_RELEASE} run, and \`trilog bench\` of both releases`);
  for (const server of cluster.servers) {
    await replace(harness, server, present, true);
    await settled(cluster);
    say(`${server.id} was killed, and is of this release now`);
  }
  const words = ["cluster", "level", "--raise", "--bootstrap", cluster.bootstrap];
  const { stdout, stderr } = await harness.runWith(present, words);
  say((stdout || stderr).trim());
  isOver = true;
  await working;
  const messages = runs.reduce((sum, run) => sum + run.messages, 0);
  const longestMs = Math.max(...runs.map(({ maxMs }) => maxMs));
  const result = `${messages} messages acknowledged, the longest after ` +
    `${(longestMs / 1_000).toFixed(1)} s; errors: ${errors.length}`;
  say(result);
  for (const error of errors) console.error(error);
  if (errors.length === 0) await recordResult("deno task upgrade", `${LEVEL_2_RELEASE}: ${result}`);
}, old);
Deno.exit(errors.length === 0 ? 0 : 1);
