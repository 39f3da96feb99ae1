/**
 * This benchmark (`deno task bench syncs [FOLDER...]`) counts the syncs of three servers that share a
 * disk like a Mac's (device_syncs.c). It needs Linux and a C compiler, and takes five minutes. It writes
 * a table of tools/bench/README.md, or only prints one if it compares this build with those in the folders.
 *
 *     --rounds N    the number of fresh clusters of each build, of which the median is used (default 3)
 */

import { parseArgs } from "@std/cli/parse-args";
import { join } from "@std/path";
import { freeAddress, type Harness, sleep, withHarness } from "../harness/harness.ts";
import { type Build, comparedBuilds, releaseTitle } from "./checkouts.ts";
import { formatInteger, median, refuse, report } from "./figures.ts";

/** A step includes the background work that follows it, until there is no sync for this long. */
const QUIET_MS = 2_000;
const MAX_BACKGROUND_MS = 60_000;
const STEP_TIMEOUT_MS = 120_000;
const ROWS = [
  "first start",
  "first queue and worker",
  "topic of 64 partitions",
  "100 messages in turn",
  "postponed by earlier steps",
  "stop",
  "warnings of a slow disk",
];

async function compileLibrary(harness: Harness): Promise<string> {
  const library = harness.temporaryPath("device_syncs.so");
  const source = join(import.meta.dirname!, "device_syncs.c");
  const { code, stderr } = await harness.runWith("cc", ["-shared", "-fPIC", "-o", library, source]);
  if (code !== 0) refuse(`cc failed: ${stderr}`);
  return library;
}

/** Returns a function that runs a step and counts the syncs in the file `counter`. */
function countingIn(counter: string): (step: () => Promise<unknown>) => Promise<number> {
  Deno.writeTextFileSync(counter, "");
  const total = () => Deno.statSync(counter).size;
  return async (step) => {
    const before = total();
    await step();
    for (let seen = -1, ms = 0; seen !== total() && ms < MAX_BACKGROUND_MS; ms += QUIET_MS) {
      seen = total();
      await sleep(QUIET_MS);
    }
    return total() - before;
  };
}

/** Calls `onStarted` when the cluster's first start is over. */
async function measure(
  harness: Harness,
  build: Build,
  library: string,
  onStarted: () => void,
): Promise<number[]> {
  const counter = harness.temporaryPath("counter");
  const syncsOf = countingIn(counter);
  const addresses = [freeAddress(), freeAddress(), freeAddress()];
  const run = (...words: string[]) => harness.runOk([...words, "--bootstrap", addresses[0]], "");
  const healthy = () => run("cluster", "status", "--wait");
  const preloaded = ["env", `LD_PRELOAD=${library}`, `SYNC_COUNTER=${counter}`, build.program];
  const servers: ReturnType<Harness["start"]>[] = [];
  const counts = [
    await syncsOf(async () => {
      for (const listen of addresses) {
        const flags = ["--listen", listen, "--data", harness.temporaryPath("data")];
        servers.push(
          harness.startCommand(...preloaded, "server", ...flags, "--join", `${addresses}`),
        );
      }
      await Promise.all(
        servers.map((server) =>
          server.line("stderr", /registered/, { timeoutMs: STEP_TIMEOUT_MS })
        ),
      );
      await healthy();
      onStarted();
    }),
    await syncsOf(async () => {
      await run("topic", "create", "one");
      const work = ["work", "one", "--group", "g", "--idle", "3s", "--bootstrap", addresses[0]];
      await harness.runOk([...work, "--", "cat"]);
    }),
    await syncsOf(() => run("topic", "create", "many", "--partitions", "64").then(healthy)),
  ];
  // The group would admit every message, at the cost of as many syncs as storing it.
  await syncsOf(() => run("group", "delete", "g"));
  const produceAll = async () => {
    for (let count = 0; count < 100; count += 1) await produce(addresses[0]);
  };
  // The syncs that new replicas have postponed come in one burst, which spares at least one series.
  const series = [await syncsOf(produceAll), await syncsOf(produceAll), await syncsOf(produceAll)];
  const least = Math.min(...series);
  counts.push(least, series.reduce((sum, count) => sum + count - least, 0));
  const log = servers.map((server) => server.text("stderr")).join("");
  const stop = await syncsOf(() =>
    Promise.all(servers.map((server) => server.terminate(STEP_TIMEOUT_MS)))
  );
  return [...counts, stop, log.split("giving leaderships to healthier servers").length - 1];
}

/**
 * Each build has a device of its own and mostly waits for it, so they run side by side. Only their
 * starts compete for processors, and these take turns.
 */
async function measureAll(builds: readonly Build[], library: string): Promise<number[][]> {
  const measurements: Promise<number[]>[] = [];
  for (const build of builds) {
    const started = Promise.withResolvers<void>();
    const run = (harness: Harness) => measure(harness, build, library, started.resolve);
    measurements.push(withHarness(run, build.program));
    await Promise.race([started.promise, ...measurements]);
  }
  return await Promise.all(measurements);
}

async function produce(address: string): Promise<void> {
  const request = { method: "POST", body: JSON.stringify({ text: "x" }) };
  const response = await fetch(`http://${address}/topics/one/messages`, request);
  const body = await response.text();
  if (!response.ok) throw new Error(`A message was refused: ${body}`);
}

if (import.meta.main) {
  const flags = parseArgs(Deno.args, { string: ["rounds", "_"], default: { rounds: "3" } });
  const builds = await comparedBuilds(flags._.map(String));
  await withHarness(async (outer) => {
    const library = await compileLibrary(outer);
    const rounds: number[][][] = [];
    while (rounds.length < Number(flags.rounds)) rounds.push(await measureAll(builds, library));
    const rows = ROWS.map((title, row) => [
      title,
      ...builds.map((_, at) => formatInteger(median(rounds.map((round) => round[at][row])))),
    ]);
    await report(builds.length === 1 ? "syncs" : null, [
      "syncs of three servers",
      "this build",
      ...builds.slice(1).map(releaseTitle),
    ], rows);
  });
}
