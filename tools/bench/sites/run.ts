/**
 * This benchmark (`deno task bench sites`) runs three servers at a distance from each other, with the
 * default timeouts, and writes the tables of "Distant sites" in tools/bench/README.md. It
 * needs root, curl, and Debian's vde-switch and vde-wirefilter. It fails if a cluster holds a needless
 * election, reports a false finding or loses a job.
 *
 *     --only PART,...    of speed (two minutes), faults (ten minutes) and backups (60 s)
 *     --trips A/B/C      measures only these round trips, in milliseconds, and writes nothing
 */

import { parseArgs } from "@std/cli/parse-args";
import { join } from "@std/path";
import { nowMs, type RunningProcess, sleep, withHarness } from "../../harness/harness.ts";
import { findProgram } from "../../harness/programs.ts";
import { formatInteger, median, quantileOf, refuse, report } from "../figures.ts";
import { endedChildrenMicros, spentMicros } from "../processor_time.ts";
import type { SpeedResult, SteadyResult } from "./application.ts";
import { type RoundTrips, SITES, Sites } from "./sites.ts";

const NEARBY: RoundTrips = [2, 2, 2];
const ARRANGEMENTS: readonly RoundTrips[] = [NEARBY, [30, 30, 30], [80, 80, 80], [2, 30, 80]];
const SPEED_SECONDS = 6;
const LOAD_TIMEOUT_MS = 120_000;
/** The managers spread the leaders of new partitions within this time. */
const SETTLE_MS = 8_000;
const OBSERVE_MS = 12_000;
const OUTAGE_MS = 4_000;
const FAULTS_RATE = 20;
const BACKUPS = { count: 2, everyMs: 30_000, rate: 200, backlog: 10_000 };

type Row = (string | number)[];

function withSites<T>(roundTrips: RoundTrips, measure: (sites: Sites) => Promise<T>): Promise<T> {
  return withHarness(async (harness) => await measure(await Sites.start(harness, roundTrips)));
}

async function resultOf<Result>(application: RunningProcess): Promise<Result> {
  await application.endInput();
  if (await application.status(LOAD_TIMEOUT_MS) !== 0) throw new Error(application.text("stderr"));
  return JSON.parse(application.lines("stdout").at(-1)!);
}

async function startSteady(sites: Sites, site: number, rate: number, backlog = 0) {
  const application = sites.startApplication(site, "steady", `${rate}`, `${backlog}`);
  await application.line("stdout", /^ready$/, { timeoutMs: LOAD_TIMEOUT_MS });
  return application;
}

function quantiles(times: readonly number[], ...parts: number[]): string {
  return parts.map((part) => formatInteger(quantileOf(times, part))).join(" / ");
}

async function measureSpeed(sites: Sites): Promise<Row> {
  const application = sites.startApplication(0, "speed", `${SPEED_SECONDS}`);
  const pids = [application, ...sites.servers].map(({ pid }) => pid);
  const spentAt = async (line: RegExp) => {
    await application.line("stdout", line, { timeoutMs: LOAD_TIMEOUT_MS });
    return spentMicros(pids);
  };
  const before = await spentAt(/^begin$/);
  // A rate that other programs have lowered shows as few cores at a small distance.
  const cores = (await spentAt(/^end$/) - before) / 1e6 / SPEED_SECONDS;
  const { roundTripsMs, delaysMs, jobsPerSecond } = await resultOf<SpeedResult>(application);
  const measured = roundTripsMs.slice(1).map((ms) => ms.toFixed(1)).join(", ");
  return [measured, quantiles(delaysMs, 0.5, 0.95), formatInteger(jobsPerSecond), cores.toFixed(1)];
}

/** Watches a cluster under load and then at rest, and asks for its findings from every site. */
async function observe(sites: Sites): Promise<{ elections: number; findings: string[] }> {
  const application = await startSteady(sites, 0, FAULTS_RATE);
  await sleep(SETTLE_MS);
  const before = await sites.elections();
  const findings: string[] = [];
  const watch = async () => {
    for (const site of SITES) {
      await sleep(OBSERVE_MS / SITES.length);
      findings.push(...await sites.findings(site));
    }
  };
  await watch();
  await resultOf(application);
  await watch();
  return { elections: await sites.elections() - before, findings };
}

/** Destroys each site in turn under load, and rebuilds it from an empty disk. */
async function measureFaults(sites: Sites): Promise<Row> {
  const { elections, findings } = await observe(sites);
  for (const finding of findings) console.error(`false finding: ${finding}`);
  const results: SteadyResult[] = [];
  for (const site of SITES) {
    const application = await startSteady(sites, (site + 1) % SITES.length, FAULTS_RATE);
    await sleep(OUTAGE_MS / 2);
    await sites.burn(site);
    await sleep(OUTAGE_MS);
    results.push(await resultOf(application));
    const beganMs = nowMs();
    await sites.rebuild(site);
    const longestMs = Math.max(...results[site].jobs.map(({ delayMs }) => delayMs));
    console.error(
      `site ${site + 1}: the longest delay was ${formatInteger(longestMs)} ms, ` +
        `and the rebuild took ${formatInteger(nowMs() - beganMs)} ms`,
    );
  }
  const sumOf = (field: "failedAdds" | "lostJobs") =>
    results.reduce((sum, one) => sum + one[field], 0);
  const delays = results.flatMap(({ jobs }) => jobs.map(({ delayMs }) => delayMs));
  const faults = [elections, findings.length, sumOf("failedAdds"), sumOf("lostJobs")];
  if (faults.some((count) => count > 0)) Deno.exitCode = 1;
  return [...faults, delays.length, `${(Math.max(...delays) / 1_000).toFixed(1)} s`];
}

/** Compares the half of each interval that has the backup with the half that has none. */
async function measureBackups(sites: Sites): Promise<Row[]> {
  const { count, everyMs, rate, backlog } = BACKUPS;
  const application = await startSteady(sites, 0, rate, backlog);
  await sleep(SETTLE_MS / 2);
  const [file, pids] = [join(sites.directory, "backup"), sites.servers.map(({ pid }) => pid)];
  const halves = [];
  for (let half = 0; half < 2 * count - 1; half += 1) {
    const [fromMs, beganMs, hasBackup] = [Date.now(), nowMs(), half % 2 === 0];
    const [servers, commands] = [spentMicros(pids), endedChildrenMicros()];
    if (hasBackup) await sites.runOk(0, "cluster", "backup", file, "--overwrite");
    const backupMs = nowMs() - beganMs;
    await sleep(Math.max(0, everyMs / 2 - backupMs));
    const serverMs = (spentMicros(pids) - servers) / 1_000;
    const commandMs = (endedChildrenMicros() - commands) / 1_000;
    halves.push({ hasBackup, fromMs, toMs: Date.now(), backupMs, serverMs, commandMs });
  }
  const { jobs } = await resultOf<SteadyResult>(application);
  const size = `${(Deno.statSync(file).size / 2 ** 20).toFixed(1)} MiB`;
  const kinds = Map.groupBy(halves, ({ hasBackup }) => hasBackup);
  return [...kinds].map(([hasBackup, ofKind]) => {
    const seconds = (field: "backupMs" | "serverMs" | "commandMs") =>
      `${(median(ofKind.map((one) => one[field])) / 1_000).toFixed(1)} s`;
    const delays = jobs.flatMap(({ addedAtMs, delayMs }) =>
      ofKind.some(({ fromMs, toMs }) => addedAtMs >= fromMs && addedAtMs < toMs) ? [delayMs] : []
    );
    const title = hasBackup
      ? `with a backup of ${size}, which takes ${seconds("backupMs")}`
      : "without";
    return [title, quantiles(delays, 0.5, 0.99, 1), seconds("serverMs"), seconds("commandMs")];
  });
}

async function rowsOf(
  arrangements: readonly RoundTrips[],
  measure: (sites: Sites) => Promise<Row>,
) {
  const rows: Row[] = [];
  for (const trips of arrangements) {
    rows.push([trips.join(", "), ...await withSites(trips, measure)]);
  }
  return rows;
}

if (import.meta.main) {
  const { only, trips } = parseArgs(Deno.args, {
    string: ["only", "trips"],
    default: { only: "speed,faults,backups" },
  }) as unknown as { only: string; trips?: string };
  const missing = ["vde_switch", "wirefilter", "curl"]
    .find((name) => findProgram(name, ["sh"], ["-c", `command -v ${name}`]) === null);
  if (missing !== undefined) refuse(`${missing} is not installed`);
  if (trips !== undefined && !/^\d+\/\d+\/\d+$/.test(trips)) refuse("--trips must be like 2/30/80");
  const chosen = trips === undefined
    ? ARRANGEMENTS
    : [trips.split("/").map(Number) as unknown as RoundTrips];
  const mark = (part: string) => trips === undefined ? `sites-${part}` : null;
  for (const part of only.split(",")) {
    if (part === "speed") {
      const titles = [
        "round trips, ms",
        "measured from the first site",
        "latency, ms: median / p95",
        "jobs/s",
        "cores in use",
      ];
      await report(mark(part), titles, await rowsOf(chosen, measureSpeed));
    } else if (part === "faults") {
      const titles = [
        "round trips, ms",
        "elections",
        "findings",
        "failed adds",
        "lost jobs",
        "jobs",
        "longest delay",
      ];
      await report(null, titles, await rowsOf(chosen, measureFaults));
    } else if (part === "backups") {
      const titles = [
        "15 s",
        "latency, ms: median / p99 / longest",
        "CPU time: servers",
        "command",
      ];
      await report(mark(part), titles, await withSites(chosen[0], measureBackups));
    } else refuse(`there is no part ${part}`);
  }
}
