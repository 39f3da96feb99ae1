/**
 * This script implements `deno task nightly seeds [--seeds N] [--from N] [--cores N] [--systems
 * atm,kv,queue,cluster,servers] [--minutes N]`. It runs many seeds of every system in parallel
 * processes, and prints a failing seed immediately. `--minutes` or Ctrl-C ends a run early.
 */

import { parseArgs } from "@std/cli/parse-args";
import { join } from "@std/path";
import { readTextLines } from "../../../lib/terminal/lines.ts";
import { exitStatus } from "../../../lib/terminal/program.ts";
import { isDeployment, type SystemName, SYSTEMS } from "../../../lib/verify/sim/options.ts";
import { DENSE_FROM } from "../../../lib/verify/sim/seed_options.ts";
import type { SimResult } from "../../../lib/verify/sim/simulate.ts";

const MAIN = join(import.meta.dirname!, "../../../main.ts");
/**
 * The maximum number of seeds that one process runs before a new process with a fresh heap replaces
 * it. The first hundred seeds cost twice as much as later ones, because their code is not compiled
 * yet.
 */
const BATCH = 2_000;
/** The default number of seeds per system. */
const SEEDS = 2_000;
/** The number of seeds of each other system per seed of a deployment. */
const SEEDS_PER_DEPLOYMENT_SEED = 50;
/** The default first seed of a deployment. */
const CLUSTER_FROM = 10_001;

interface Batch {
  readonly system: SystemName;
  readonly from: number;
  readonly count: number;
}

/** The summed results of the seeds of one system. */
interface Sum {
  seeds: number;
  last: number;
  hours: number;
  faults: number;
  readonly failed: number[];
}

/** Runs a batch in its own process. After a seed fails, a new process runs the remaining seeds. */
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

/** Counts the result of a seed. `result` is null if the process exited before it produced one. */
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
  // The systems alternate, so that a run that ends early has covered all of them.
  for (let done = 0; done < seeds; done += size) {
    const count = Math.min(size, seeds - done);
    for (const system of systems) {
      const share = isDeployment(system) ? SEEDS_PER_DEPLOYMENT_SEED : 1;
      const [from, to] = [done, done + count].map((seeds) => Math.ceil(seeds / share));
      if (to > from) yield { system, from: firstOf(system) + from, count: to - from };
    }
  }
}

function firstOf(system: SystemName): number {
  if (args.from !== undefined) return Number(args.from);
  return isDeployment(system) ? CLUSTER_FROM : DENSE_FROM + 1;
}

function textOf([system, { seeds, last, hours, faults, failed }]: [SystemName, Sum]): string {
  const verdict = failed.length === 0 ? "none failed" : `failed: ${failed.join(", ")}`;
  const amount = `${seeds.toLocaleString("en-US")} seeds up to ${last}`;
  const load = `${hours.toFixed(1)} h, ${faults.toLocaleString("en-US")} faults`;
  return `${system} ${amount}, ${load}, ${verdict}`;
}

/** Ends the run. Unfinished seeds are not counted. */
function stop(): void {
  stopped = true;
  for (const child of children) {
    try {
      child.kill();
    } catch {
      // The process has already exited.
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
const requested = (args.systems as string | undefined)?.split(",");
const systems = SYSTEMS.filter((system) => requested === undefined || requested.includes(system));
const isValid = seeds > 0 && Number(args.from ?? 0) >= 0 && cores > 0 && minutes >= 0;
if (!isValid || systems.length === 0) {
  console.error("Cannot run simulations: a flag has no sensible value");
  Deno.exit(2);
}
const sums = new Map<SystemName, Sum>();
const children = new Set<Deno.ChildProcess>();
let stopped = false;
Deno.addSignalListener("SIGINT", stop);
const timer = minutes > 0 ? setTimeout(stop, minutes * 60_000) : undefined;
const todo = batches();
await Promise.all(Array.from({ length: cores }, async () => {
  for (const batch of todo) {
    await run(batch);
    if (stopped) return;
  }
}));
clearTimeout(timer);
Deno.removeSignalListener("SIGINT", stop);
for (const sum of sums) console.log(textOf(sum));
if ([...sums.values()].some(({ failed }) => failed.length > 0)) Deno.exit(1);
