/**
 * This benchmark (`deno task bench production [FOLDER...]`) runs workflows on three servers with TLS, users
 * and delayed links. tools/bench/README.md describes the method. Each folder is another checkout with a
 * compiled dist/trilog. It needs Linux, root, a C compiler and Node.js. The other systems need
 * redis-server and rabbitmqctl on the PATH, and bullmq, ioredis and amqplib in NODE_PATH. It writes the
 * tables of the default loads into the manual, whatever their seconds, if the builds and both other
 * systems have started at least twice, with a warm-up of at least 3,000 jobs.
 *
 *     --only PART,...    any of builds, plain (this build with queues without a history), rack (the builds with
 *                        a leading rack), bullmq, rabbitmq and one-server (default: all)
 *     --loads LOAD,...   each is JOBS_A_SECOND@ROUND_TRIP_MS:SECONDS, such as 10@80:5, or has a
 *                        number of callers. With /1 at its end, it uses one queue instead of twelve
 *                        (default 50@2:12,300@2:6/1,24callers@2:4)
 *     --starts N         how often each system is started afresh (default 2)
 *     --warm N           the number of jobs before the first load (default 4000)
 */

import { parseArgs } from "@std/cli/parse-args";
import { nowMs, withHarness } from "../../harness/harness.ts";
import { findProgram } from "../../harness/programs.ts";
import { type Build, bundleLibrary, comparedBuilds, titleAmong } from "../checkouts.ts";
import { measureInterleaved, refuse, report } from "../figures.ts";
import { hostOf, SITES } from "../sites/sites.ts";
import { compileWire } from "./network.ts";
import { CLIENTS, measureClients } from "./one_server.ts";
import { createSecrets, type System } from "./system.ts";
import { findSystems } from "./systems.ts";
import { FIGURE_TITLES, figureCells, ratioRows } from "./tables.ts";
import { type Load, runTrial } from "./trial.ts";
import { withRack } from "./trilog.ts";

const PARTS = ["builds", "plain", "rack", "bullmq", "rabbitmq", "one-server"];
const ONE_SERVER_ROUNDS = 10;
const MIN_WARMING_JOBS = 3_000;
const MARKS: Readonly<Record<string, string>> = {
  "50 jobs a second, round trips of 2 ms": "production",
  "300 jobs a second on one queue, round trips of 2 ms": "production busy",
  "24 callers, round trips of 2 ms": "production callers",
};

function parseLoad(text: string): Load {
  const [, count, callers, roundTrip, duration, one] =
    /^([\d.]+)(callers)?@([\d.]+):([\d.]+)(\/1)?$/.exec(text) ?? [];
  const [size, roundTripMs, seconds] = [count, roundTrip, duration].map(Number);
  if (size > 0 && (!callers || Number.isInteger(size)) && roundTripMs >= 0 && seconds > 0) {
    return {
      kind: callers ? "callers" : "random",
      size,
      roundTripMs,
      seconds,
      queues: one ? 1 : undefined,
    };
  }
  refuse(
    `"${text}" is not a load. Write JOBS_A_SECOND@ROUND_TRIP_MS:SECONDS, such as 50@2:12, or ` +
      "24callers@2:4",
  );
}

function titleOf({ kind, size, roundTripMs, queues }: Load): string {
  const what = kind === "callers" ? "callers" : "jobs a second";
  return `${size} ${what}${queues === 1 ? " on one queue" : ""}, round trips of ${roundTripMs} ms`;
}

/** Returns the name of a load's table in the manual, or null if this run must not replace it. */
function markOf(load: Load, systems: readonly System[]): string | null {
  const isComplete = parts.includes("builds") && starts >= 2 && warmingJobs >= MIN_WARMING_JOBS &&
    ["BullMQ", "RabbitMQ"].every((peer) => systems.some(({ title }) => title.startsWith(peer)));
  return isComplete ? MARKS[titleOf(load)] ?? null : null;
}

const flags = parseArgs(Deno.args, {
  string: ["only", "loads", "starts", "warm", "_"],
  default: {
    only: PARTS.join(),
    loads: "50@2:12,300@2:6/1,24callers@2:4",
    starts: "2",
    warm: "4000",
  },
  unknown: (word: string) => !word.startsWith("-") || refuse(`there is no option ${word}`),
});
const parts = String(flags.only).split(",");
const loads = String(flags.loads).split(",").map(parseLoad);
const [starts, warmingJobs] = [Number(flags.starts), Number(flags.warm)];
if (parts.some((part) => !PARTS.includes(part))) refuse(`--only takes ${PARTS.join(", ")}`);
if (![starts, warmingJobs].every((count) => Number.isInteger(count) && count >= 1)) {
  refuse("--starts and --warm take a whole number from 1");
}
if (Deno.build.os !== "linux" || Deno.uid() !== 0) refuse("this benchmark needs Linux and root");
for (const program of ["cc", "node"]) findProgram(program) ?? refuse(`install ${program}`);
const checkouts = await comparedBuilds(flags._.map(String));
const areDistinct = (all: readonly Build[]) =>
  new Set(all.map(({ title }) => title)).size === all.length;
// The manual names releases. Only their folders tell two builds of one release apart.
const releases = checkouts.map((build) => ({ ...build, title: titleAmong(checkouts, build) }));
const builds = areDistinct(releases) ? releases : checkouts;
if (!areDistinct(builds)) {
  refuse("two builds have the same title. Give their folders different names");
}

await withHarness(async (harness) => {
  const libraries = await Promise.all(builds.map((build) => bundleLibrary(harness, build)));
  const systems = await findSystems(builds, libraries, parts);
  if (systems.length === 0) return;
  const secrets = await createSecrets(harness, SITES.map(hostOf));
  const plan = {
    warmingJobs,
    followingRoundTripMs: loads[0].roundTripMs,
    secrets,
    wireProgram: await compileWire(harness),
  };
  let trials = 0;
  const samples = await measureInterleaved(starts, systems, async (system) => {
    const byLoad = await runTrial(system, plan, loads, 1 + Math.floor(trials++ / systems.length));
    const figures = byLoad.map((sample) => figureCells([sample]).join(" ")).join(" | ");
    console.error(`${Math.round(nowMs() / 1_000)} s: ${system.title}: ${figures}`);
    return byLoad;
  });
  for (const [at, load] of loads.entries()) {
    const results = new Map(
      systems.map(({ title }, system) => [title, samples[system].map((byLoad) => byLoad[at])]),
    );
    const rows = [...results].map(([title, byStart]) => [title, ...figureCells(byStart)]);
    const heading = `${titleOf(load)}, ${starts} × ${load.seconds} s`;
    await report(markOf(load, systems), [heading, ...FIGURE_TITLES], rows);
    console.log();
    const ratios = ratioRows(results, [builds[0].title, withRack(builds[0].title)]);
    await report(null, ["ratios", ...FIGURE_TITLES], ratios);
    console.log();
  }
});
if (parts.includes("one-server")) {
  const [{ plainMs, tlsMs }] = await measureClients(builds[0], [CLIENTS.node], ONE_SERVER_ROUNDS);
  await report(null, ["one server", "without TLS", "with TLS", "ratio"], [
    ["median latency, ms", ...[plainMs, tlsMs, tlsMs / plainMs].map((figure) => figure.toFixed(2))],
  ]);
}
