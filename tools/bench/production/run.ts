/**
 * This benchmark (`deno task bench production [FOLDER...]`) runs jobs on three servers with TLS, users
 * and delayed links. docs/figures.md describes the method. Each folder is another checkout with a
 * compiled dist/trilog. It needs Linux, root, a C compiler and Node.js, and writes no file. The other
 * systems need redis-server and rabbitmqctl on the PATH, and bullmq, ioredis and amqplib in NODE_PATH.
 *
 *     --only PART,...    any of builds, rack (the builds with a leading rack), bullmq, rabbitmq and
 *                        one-server (default: all)
 *     --loads LOAD,...   each is JOBS_A_SECOND@ROUND_TRIP_MS:SECONDS, such as 10@80:5 (default 50@2:12)
 *     --starts N         how often each system is started afresh (default 2)
 *     --warm N           the number of jobs before the first load (default 4000)
 */

import { parseArgs } from "@std/cli/parse-args";
import { type Harness, nowMs, withHarness } from "../../harness/harness.ts";
import { findProgram } from "../../harness/programs.ts";
import { type Build, bundleLibrary, comparedBuilds, CONTROL } from "../checkouts.ts";
import { measureInterleaved, refuse, report } from "../figures.ts";
import { hostOf, SITES } from "../sites/sites.ts";
import { bullmq } from "./bullmq.ts";
import { compileWire } from "./network.ts";
import { CLIENTS, measureClients } from "./one_server.ts";
import { rabbitmq } from "./rabbitmq.ts";
import { createSecrets, type System } from "./system.ts";
import { FIGURE_TITLES, figureCells, ratioRows } from "./tables.ts";
import { type Load, runTrial } from "./trial.ts";
import { offersLeadingRack, trilog, withRack } from "./trilog.ts";

const PARTS = ["builds", "rack", "bullmq", "rabbitmq", "one-server"];
const ONE_SERVER_ROUNDS = 10;

function parseLoad(text: string): Load {
  const [, rate, roundTripMs, seconds] = /^([\d.]+)@([\d.]+):([\d.]+)$/.exec(text)?.map(Number) ??
    [];
  if (rate > 0 && roundTripMs >= 0 && seconds > 0) return { rate, roundTripMs, seconds };
  refuse(`"${text}" is not a load. Write JOBS_A_SECOND@ROUND_TRIP_MS:SECONDS, such as 50@2:12`);
}

function titleOf({ rate, roundTripMs }: Load): string {
  return `${rate} jobs a second, round trips of ${roundTripMs} ms`;
}

async function findSystems(harness: Harness, builds: readonly Build[], parts: readonly string[]) {
  const systems: (System | null)[] = [];
  for (const build of builds) {
    const library = await bundleLibrary(harness, build);
    if (parts.includes("builds")) systems.push(trilog(build, library));
    const hasControl = build.title === CONTROL && parts.includes("builds");
    if (!parts.includes("rack") || hasControl) continue;
    if (await offersLeadingRack(build)) systems.push(trilog(build, library, true));
    else console.log(`no leading rack: ${build.title}`);
  }
  if (parts.includes("bullmq")) systems.push(bullmq());
  if (parts.includes("rabbitmq")) systems.push(rabbitmq());
  return systems.filter((system) => system !== null);
}

const flags = parseArgs(Deno.args, {
  string: ["only", "loads", "starts", "warm", "_"],
  default: { only: PARTS.join(), loads: "50@2:12", starts: "2", warm: "4000" },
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
const builds = await comparedBuilds(flags._.map(String));
if (new Set(builds.map(({ title }) => title)).size < builds.length) {
  refuse("two builds have the same title. Give their folders different names");
}

await withHarness(async (harness) => {
  const systems = await findSystems(harness, builds, parts);
  if (systems.length === 0) return;
  const secrets = await createSecrets(harness, SITES.map(hostOf));
  const plan = { loads, warmingJobs, secrets, wireProgram: await compileWire(harness) };
  let trials = 0;
  const samples = await measureInterleaved(starts, systems, async (system) => {
    const byLoad = await runTrial(system, plan, 1 + Math.floor(trials++ / systems.length));
    const figures = byLoad.map((sample) => figureCells([sample]).join(" ")).join(" | ");
    console.error(`${Math.round(nowMs() / 1_000)} s: ${system.title}: ${figures}`);
    return byLoad;
  });
  for (const [at, load] of loads.entries()) {
    const results = new Map(
      systems.map(({ title }, system) => [title, samples[system].map((byLoad) => byLoad[at])]),
    );
    await report(null, [titleOf(load), ...FIGURE_TITLES], [
      ...[...results].map(([title, byStart]) => [title, ...figureCells(byStart)]),
      ...ratioRows(results, [builds[0].title, withRack(builds[0].title)]),
    ]);
    console.log();
  }
});
if (parts.includes("one-server")) {
  const [{ plainMs, tlsMs }] = await measureClients(builds[0], [CLIENTS.node], ONE_SERVER_ROUNDS);
  await report(null, ["one server", "without TLS", "with TLS", "ratio"], [
    ["median wait, ms", ...[plainMs, tlsMs, tlsMs / plainMs].map((figure) => figure.toFixed(2))],
  ]);
}
