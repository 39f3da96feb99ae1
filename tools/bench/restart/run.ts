/**
 * This benchmark (`deno task bench restart [FOLDER...]`) measures what a restart costs after many
 * workflows. It writes a table of tools/bench/README.md, or only prints one if it compares this build
 * with those in the folders. It needs Linux.
 *
 *     --workflows N    the older of two ages, of which the younger is a fifth (default 500,000).
 *                      Any other value only prints the table
 *
 * Each age has its own server, which runs workflows of five steps in 16 queues with the default
 * settings. The builds take turns, so that they meet the same changes in the machine's speed. Each
 * server is then killed and started, and stopped and started. That is repeated once the results have
 * expired. Instead of waiting an hour, the queues are changed to keep results for a second, which
 * requires turning their histories off. The topics of the histories stay.
 */

import { parseArgs } from "@std/cli/parse-args";
import { Harness } from "../../harness/harness.ts";
import { type Build, buildIn, releaseTitle, thisBuild } from "../checkouts.ts";
import {
  formatInteger,
  measureInterleaved,
  median,
  quantileOf,
  refuse,
  report,
} from "../figures.ts";
import { AgingServer, type Restart } from "./aging_server.ts";

const DEFAULT_WORKFLOWS = 500_000;
const WORKFLOWS_PER_TURN = 20_000;
const MIB = 2 ** 20;

interface Figures {
  readonly jobsPerSecond: number;
  readonly p99Ms: number;
  readonly kept: Restarts;
  readonly expired: Restarts;
}

/** The CPU times exclude that of an empty server. */
interface Restarts {
  readonly kill: Restart;
  readonly clean: Restart;
}

async function withServers<T>(
  builds: readonly Build[],
  measure: (servers: AgingServer[]) => Promise<T>,
): Promise<T> {
  const harnesses = builds.map(({ program }) => new Harness(program));
  try {
    const servers = builds.map(({ library }, at) => new AgingServer(harnesses[at], library));
    for (const server of servers) await server.start();
    return await measure(servers);
  } finally {
    await Promise.all(harnesses.map((harness) => harness.dispose()));
  }
}

async function emptyStartsMs(servers: AgingServer[]): Promise<number[]> {
  const restarts = await measureInterleaved(3, servers, (server) => server.restart("clean"));
  return restarts.map((all) => median(all.map(({ cpuMs }) => cpuMs)));
}

async function measureAge(servers: AgingServer[], count: number, emptyMs: readonly number[]) {
  const turns = Math.ceil(count / WORKFLOWS_PER_TURN);
  // The first jobs create the queues, which belongs to neither the rate nor the latency.
  for (const server of servers) await server.fill(1);
  const fills = await measureInterleaved(turns, servers, (server) => server.fill(count / turns));
  const figures: Figures[] = [];
  for (const [at, server] of servers.entries()) {
    const restart = async (kind: "clean" | "kill") => {
      const { cpuMs, logBytes } = await server.restart(kind);
      return { cpuMs: cpuMs - emptyMs[at], logBytes };
    };
    const kept = { kill: await restart("kill"), clean: await restart("clean") };
    await server.expireResults();
    const expired = { kill: await restart("kill"), clean: await restart("clean") };
    // A mean of the times per job includes the turns that had checkpoints, unlike a median.
    const jobsPerSecond = turns / fills[at].reduce((sum, fill) => sum + 1 / fill.jobsPerSecond, 0);
    const p99Ms = quantileOf(fills[at].flatMap(({ latenciesMs }) => latenciesMs), 0.99);
    figures.push({ jobsPerSecond, p99Ms, kept, expired });
    console.error(`${count} workflows: ${JSON.stringify(figures[at])}`);
  }
  return figures;
}

function restartRows(state: "kept" | "expired"): [string, (figures: Figures) => string][] {
  const seconds = ({ cpuMs }: Restart) => (cpuMs / 1_000).toFixed(1);
  return [
    [`results ${state}: CPU s after a clean stop`, (figures) => seconds(figures[state].clean)],
    ["CPU s after `kill -9`", (figures) => seconds(figures[state].kill)],
    ["MiB of internal logs", (figures) => formatInteger(logMiB(figures[state]))],
  ];
}

function logMiB({ kill, clean }: Restarts): number {
  return Math.max(kill.logBytes, clean.logBytes) / MIB;
}

const flags = parseArgs(Deno.args, {
  string: ["workflows", "_"],
  unknown: (word: string) => !word.startsWith("-") || refuse(`there is no option ${word}`),
});
const workflows = Number(flags.workflows ?? DEFAULT_WORKFLOWS);
if (!Number.isInteger(workflows) || workflows < 1) {
  refuse("--workflows takes a whole number from 1");
}
const builds = [await thisBuild(), ...await Promise.all(flags._.map(String).map(buildIn))];
const emptyMs = await withServers(builds, emptyStartsMs);
console.error(`An empty server takes ${emptyMs.join(" and ")} ms of CPU time.`);
const ages = [Math.ceil(workflows / 5), workflows];
const byAge: Figures[][] = [];
for (const age of ages) {
  byAge.push(await withServers(builds, (servers) => measureAge(servers, age, emptyMs)));
}
const columns = builds.flatMap((build, at) =>
  ages.map((age, row) => ({
    title: `${at === 0 ? build.title : releaseTitle(build)}, ${formatInteger(age)}`,
    figures: byAge[row][at],
  }))
);
const rows: [string, (figures: Figures) => string][] = [
  ...restartRows("expired"),
  ...restartRows("kept"),
  ["workflows a second", ({ jobsPerSecond }) => formatInteger(jobsPerSecond)],
  ["p99 latency, ms", ({ p99Ms }) => formatInteger(p99Ms)],
];
await report(
  workflows === DEFAULT_WORKFLOWS && builds.length === 1 ? "restarts" : null,
  ["workflows", ...columns.map(({ title }) => title)],
  rows.map(([title, cellOf]) => [title, ...columns.map(({ figures }) => cellOf(figures))]),
);
