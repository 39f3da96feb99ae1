/**
 * `deno task sim:night [--seeds N] [--from N] [--cores N] [--systems atm,kv,queue,cluster,servers]
 * [--minutes N]`: many seeds of every system, divided among processes. A seed that fails is printed
 * at once. With `--minutes`, or by Ctrl-C, a run ends early. Each batch is noted in tests/README.md,
 * so that a run that is killed leaves its result.
 */

import { parseArgs } from "@std/cli/parse-args";
import { join } from "@std/path";
import { readTextLines } from "../../../lib/tools/cli/lines.ts";
import { exitStatus } from "../../../lib/tools/cli/program.ts";
import { isDeployment, type SystemName, SYSTEMS } from "../../../lib/tools/sim/options.ts";
import { DENSE_FROM } from "../../../lib/tools/sim/seed_options.ts";
import type { SimResult } from "../../../lib/tools/sim/simulate.ts";
import { noteResult } from "../../readme_table.ts";

const MAIN = join(import.meta.dirname!, "../../../main.ts");
/**
 * Most seeds that one process runs before another takes over, with a fresh heap. The first hundred
 * cost twice as much as later ones: their code is not compiled yet.
 */
const BATCH = 2_000;
/** Of each system, where no number is given. */
const SEEDS = 2_000;
/** Seeds of the other systems to one of a deployment. */
const TO_ONE_CLUSTER = 50;
/** First seed of a deployment where none is given. */
const CLUSTER_FROM = 10_001;

interface Batch {
  readonly system: SystemName;
  readonly from: number;
  readonly count: number;
}

/** What the seeds of a system have shown. */
interface Sum {
  seeds: number;
  last: number;
  hours: number;
  faults: number;
  readonly failed: number[];
}

/** Runs a batch in a process of its own; seeds after one that fails are run by another. */
async function run({ system, from, count }: Batch): Promise<void> {
  const words = ["sim", "--json", "--system", system, "--seed", `${from}`, "--runs", `${count}`];
  const child = new Deno.Command(Deno.execPath(), {
    args: ["run", "--quiet", "-A", "--no-check", MAIN, ...words],
    stdout: "piped",
    stderr: "inherit",
  }).spawn();
  children.add(child);
  let next = from;
  for await (const line of readTextLines(child.stdout)) {
    if (stopped) break;
    if (typeof line !== "string") throw line;
    note(system, next, JSON.parse(line) as SimResult);
    next += 1;
  }
  const { code } = await child.status;
  children.delete(child);
  if (stopped || code === exitStatus.interrupted || next === from + count) return;
  if (next === from) {
    note(system, next, null);
    next += 1;
  }
  await run({ system, from: next, count: from + count - next });
}

/** Counts a seed; without a result its process ended before it had one. */
function note(system: SystemName, seed: number, result: SimResult | null): void {
  const { outcome, detail } = result ?? { outcome: "crash", detail: "the process ended" };
  const sum = sums.get(system) ?? { seeds: 0, last: 0, hours: 0, faults: 0, failed: [] };
  sums.set(system, sum);
  sum.seeds += 1;
  sum.last = Math.max(sum.last, seed);
  sum.hours += (result?.virtualMs ?? 0) / 3_600_000;
  sum.faults += Object.values(result?.faultsFired ?? {}).reduce((all, count) => all + count, 0);
  if (outcome === "ok") return;
  sum.failed.push(seed);
  console.error(`FAILED  trilog sim --system ${system} --seed ${seed}\n${outcome}: ${detail}`);
}

function* batches(): Generator<Batch> {
  const size = Math.min(BATCH, Math.ceil(seeds / cores));
  // Systems take turns, so that a run that ends early has seen all of them.
  for (let done = 0; done < seeds; done += size) {
    const count = Math.min(size, seeds - done);
    for (const system of systems) {
      const share = isDeployment(system) ? TO_ONE_CLUSTER : 1;
      const [from, to] = [done, done + count].map((seeds) => Math.ceil(seeds / share));
      if (to > from) yield { system, from: firstOf(system) + from, count: to - from };
    }
  }
}

function firstOf(system: SystemName): number {
  if (args.from !== undefined) return Number(args.from);
  return isDeployment(system) ? CLUSTER_FROM : DENSE_FROM + 1;
}

/** The commit that is checked out; marked where more than texts differs from it. */
async function commitOf(): Promise<string> {
  const git = (...args: string[]) =>
    new Deno.Command("git", { args, cwd: import.meta.dirname!, stderr: "null" }).output();
  const { success, stdout } = await git("rev-parse", "--short=7", "HEAD");
  if (!success) return "no commit";
  const { code } = await git("diff", "--quiet", "HEAD", "--", ":/", ":(exclude,top,glob)**/*.md");
  return new TextDecoder().decode(stdout).trim() + (code === 0 ? "" : "-dirty");
}

/** Notes the seeds that this run has finished; a short one replaces no night. */
async function store(): Promise<void> {
  if (seeds < SEEDS) return;
  await noteResult("deno task sim:night", `${commit}: ${[...sums].map(textOf).join("; ")}`);
}

function textOf([system, { seeds, last, hours, faults, failed }]: [SystemName, Sum]): string {
  const verdict = failed.length === 0 ? "none failed" : `failed: ${failed.join(", ")}`;
  const amount = `${seeds.toLocaleString("en-US")} seeds up to ${last}`;
  const load = `${hours.toFixed(1)} h, ${faults.toLocaleString("en-US")} faults`;
  return `${system} ${amount}, ${load}, ${verdict}`;
}

/** Ends the run; seeds that are not done do not count. */
function stop(): void {
  stopped = true;
  for (const child of children) {
    try {
      child.kill();
    } catch {
      // It has ended already.
    }
  }
}

const args = parseArgs(Deno.args, {
  string: ["seeds", "from", "cores", "systems", "minutes"],
  unknown: (name) => {
    console.error(`Cannot run simulations: ${name} is unknown`);
    Deno.exit(2);
  },
});
const seeds = Number(args.seeds ?? SEEDS);
const cores = Number(args.cores ?? navigator.hardwareConcurrency);
const minutes = Number(args.minutes ?? 0);
const wanted = (args.systems as string | undefined)?.split(",");
const systems = SYSTEMS.filter((system) => wanted === undefined || wanted.includes(system));
const sensible = seeds > 0 && Number(args.from ?? 0) >= 0 && cores > 0 && minutes >= 0;
if (!sensible || systems.length === 0) {
  console.error("Cannot run simulations: a flag has no sensible value");
  Deno.exit(2);
}
const commit = await commitOf();
const sums = new Map<SystemName, Sum>();
const children = new Set<Deno.ChildProcess>();
let stopped = false;
/** One at a time: the file is formatted after it was written. */
let stored = Promise.resolve();
Deno.addSignalListener("SIGINT", stop);
const timer = minutes > 0 ? setTimeout(stop, minutes * 60_000) : undefined;
const todo = batches();
await Promise.all(Array.from({ length: cores }, async () => {
  for (const batch of todo) {
    await run(batch);
    await (stored = stored.then(store));
    if (stopped) return;
  }
}));
clearTimeout(timer);
Deno.removeSignalListener("SIGINT", stop);
for (const sum of sums) console.log(textOf(sum));
if ([...sums.values()].some(({ failed }) => failed.length > 0)) Deno.exit(1);
