/**
 * This script (`deno task upgrade`) upgrades a cluster of the previous release to this working tree,
 * one server at a time, and then raises the feature level. Meanwhile, the release's own `produce` and
 * `consume` exchange numbered lines, and `trilog bench` of both builds runs. It exits with status 1 if
 * a client saw an error, or if a line was lost, repeated or reordered. It needs a clone with full
 * history.
 */

import { assertEquals } from "@std/assert";
import { HIGHEST_LEVEL } from "../../lib/base/levels.ts";
import { temporaryDirectory } from "../support/surroundings.ts";
import { eventually, type Harness, nowMs, withHarness } from "../../tools/harness/harness.ts";
import { asText, QueueCluster } from "../../tools/harness/queue_cluster.ts";
import { buildCurrent, buildReleased, hasSources, PREVIOUS_COMMIT } from "./builds.ts";
import { Load } from "./load.ts";
import { replace } from "./upgrading.ts";

const BENCH = ["bench", "produce", "--json", "--messages", "5000"];
/** The time limit for one run of `trilog bench`, which allows for a busy machine. */
const TIMEOUT_MS = 600_000;

/** Runs `trilog bench` of some builds again and again, and collects the results. */
class Benchmarks {
  private readonly runs: { readonly messages: number; readonly maxMs: number }[] = [];
  private readonly errors: string[] = [];
  private readonly loops: Promise<void>[] = [];
  private isStopped = false;

  constructor(private readonly harness: Harness, private readonly bootstrap: string) {}

  start(...builds: string[]): void {
    this.loops.push(...builds.map((build) => this.repeat(build)));
  }

  private async repeat(build: string): Promise<void> {
    while (!this.isStopped) {
      const bench = this.harness.startCommand(build, ...BENCH, "--bootstrap", this.bootstrap);
      if (await bench.status(TIMEOUT_MS) === 0) this.runs.push(JSON.parse(bench.text("stdout")));
      else this.errors.push(bench.text("stderr").trim());
    }
  }

  /** Waits for the current runs, and starts no others. */
  async stop(): Promise<void> {
    this.isStopped = true;
    await Promise.all(this.loops);
  }

  /** Asserts that no run failed, and describes the results. */
  summary(): string {
    assertEquals(this.errors, []);
    const messages = this.runs.reduce((sum, run) => sum + run.messages, 0);
    const longestMs = Math.max(...this.runs.map(({ maxMs }) => maxMs));
    return `${messages} messages acknowledged, the slowest after ${secondsOf(longestMs)} s`;
  }
}

function secondsOf(ms: number): string {
  return (ms / 1_000).toFixed(1);
}

async function upgrade(harness: Harness, present: string): Promise<void> {
  const startMs = nowMs();
  const say = (text: string) =>
    console.log(`${secondsOf(nowMs() - startMs).padStart(5)} s  ${text}`);
  const cluster = new QueueCluster(harness);
  const runPresent = (...words: string[]) =>
    harness.runWith(present, [...words, "--bootstrap", cluster.bootstrap]);
  await cluster.ready();
  await cluster.createTopic("lines");
  const load = new Load(cluster, "lines");
  const benchmarks = new Benchmarks(harness, cluster.bootstrap);
  try {
    benchmarks.start(harness.binary, present);
    await eventually("the first line", () => load.expected.length > 0);
    await load.waitUntilConsumed();
    say(`six servers of ${PREVIOUS_COMMIT} run under load`);
    for (const [at, server] of cluster.servers.entries()) {
      const isKilled = at % 2 === 0;
      await replace(harness, server, present, isKilled);
      const { code, stderr } = await runPresent("cluster", "status", "--wait", "--timeout", "2m");
      assertEquals(code, 0, stderr);
      await load.waitUntilConsumed();
      say(
        `${isKilled ? "killed" : "stopped"} and upgraded ${server.id}`,
      );
    }
    // A server that was just replaced may not be connected to the leading manager yet.
    await eventually(`feature level ${HIGHEST_LEVEL}`, async () => {
      const { stdout } = await runPresent("cluster", "level", "--raise");
      return stdout.startsWith(`level ${HIGHEST_LEVEL};`);
    });
    say(`raised the feature level to ${HIGHEST_LEVEL}`);
    await load.waitUntilConsumed();
  } finally {
    await benchmarks.stop();
  }
  await load.end();
  assertEquals((await runPresent("consume", "lines")).stdout, asText(load.expected));
  say(`${load.expected.length} lines arrived once and in order`);
  say(`${benchmarks.summary()}, and no client saw an error`);
}

if (!hasSources(PREVIOUS_COMMIT)) {
  console.error(`Cannot upgrade: this clone lacks ${PREVIOUS_COMMIT}. Run git fetch --unshallow`);
  Deno.exit(2);
}
const directory = temporaryDirectory();
const present = await buildCurrent(directory, "present");
const old = await buildReleased(directory, PREVIOUS_COMMIT);
await withHarness((harness) => upgrade(harness, present), old);
Deno.exit(0);
