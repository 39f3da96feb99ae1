/**
 * This benchmark (`deno task bench keys`) measures queues with the setting `perKey` on three servers,
 * and says whether they meet their targets.
 *
 *     --only PARTS       run only these of: latency, throughput, scaling, earlier
 *     --rounds N         the number of measurements of throughput (default 2)
 *     --earlier FOLDER   the checkout whose build and client library the part `earlier` compares
 *     --scale X          multiply all sizes and waits by X, to try the benchmark itself
 */

import { parseArgs } from "@std/cli/parse-args";
import { resolve, toFileUrl } from "@std/path";
import { binary, Harness, sleep, withHarness } from "../harness/harness.ts";
import { formatInteger, measureInterleaved, median, report, spread } from "./figures.ts";
import { CONTROL } from "./checkouts.ts";
import { type Backlog, type Cost, KeyedQueues } from "./keyed_queues.ts";
import { memoryMiB } from "./processor_time.ts";

const flags = parseArgs(Deno.args, {
  string: ["only", "rounds", "earlier", "scale"],
  default: { rounds: "2", scale: "1" },
});
const scaled = (size: number) => Math.ceil(size * Number(flags.scale));

const JOBS = scaled(100_000);
const KEYS = scaled(10_000);
const FAIR = { fair: true };
const PLAIN: Backlog = { jobs: JOBS, keys: KEYS, layout: "interleaved", perKey: null };
const INTERLEAVED: Backlog = { ...PLAIN, perKey: FAIR };
const TOGETHER: Backlog = { ...INTERLEAVED, layout: "together" };
const LATENCY_SAMPLES = 21;
/** V8 starts to release memory 8 seconds after a load. */
const SETTLE_MS = scaled(20_000);

type Row = readonly [what: string, figure: string, target: string];

function verdict(target: string, isMet: boolean): string {
  return `${target}: ${isMet ? "met" : "not met"}`;
}

function medianOf(costs: readonly Cost[], name: keyof Cost): number {
  return median(costs.map((cost) => cost[name]));
}

function describe(costs: readonly Cost[]): string {
  const [perSecond, micros, bytes] = (["perSecond", "micros", "bytesRead"] as const)
    .map((name) => formatInteger(medianOf(costs, name)));
  return `${perSecond}/s, ${micros} µs, ${bytes} B`;
}

async function startWarm(harness: Harness): Promise<KeyedQueues> {
  const queues = await KeyedQueues.start(harness);
  for (const backlog of [PLAIN, TOGETHER]) await queues.run({ ...backlog, jobs: scaled(20_000) });
  return queues;
}

async function measureLatency(queues: KeyedQueues): Promise<Row[]> {
  const rows: Row[] = [];
  const settings = { "`fair`": FAIR, "`concurrency: 2`": { concurrency: 2 } };
  const name = await queues.fill({ ...TOGETHER, keys: 1 });
  for (const [title, perKey] of Object.entries(settings)) {
    const times = await queues.measureOtherKey(name, perKey, LATENCY_SAMPLES);
    rows.push([
      `another key's job behind ${formatInteger(JOBS)}, with ${title}: median / slowest ms`,
      spread(times, 1),
      verdict("at most 50 ms", median(times) <= 50),
    ]);
  }
  await queues.delete(name);
  return rows;
}

async function measureThroughput(queues: KeyedQueues): Promise<Row[]> {
  const [plain, ...fair] = await measureInterleaved(
    Number(flags.rounds),
    [PLAIN, INTERLEAVED, TOGETHER],
    (backlog) => queues.run(backlog),
  );
  return [
    [`${formatInteger(JOBS)} jobs in a queue without limits for keys`, describe(plain), ""],
    ...fair.map((costs, at): Row => {
      const ratio = medianOf(costs, "perSecond") / medianOf(plain, "perSecond");
      return [
        `with ${formatInteger(KEYS)} keys whose jobs ${["are interleaved", "lie together"][at]}`,
        describe(costs),
        verdict(`${ratio.toFixed(2)} times the plain rate, at least 0.5`, ratio >= 0.5),
      ];
    }),
  ];
}

/** The larger backlog is measured while it is still nearly whole, which is its worst time. */
async function measureScaling(queues: KeyedQueues): Promise<Row[]> {
  const restingMiB = async () => {
    await sleep(SETTLE_MS);
    return queues.pids.map((pid) => memoryMiB(pid));
  };
  const before = await restingMiB();
  const name = await queues.fill({ ...TOGETHER, jobs: 10 * JOBS });
  // A server that releases the memory of an earlier load must not hide the growth of another.
  const addedMiB = (await restingMiB()).reduce(
    (sum, mib, at) => sum + Math.max(0, mib - before[at]),
    0,
  );
  const moreJobs = await queues.finish(name, 2 * JOBS);
  await queues.delete(name);
  const base = await queues.run(TOGETHER);
  const moreKeys = await queues.run({ ...TOGETHER, keys: 10 * KEYS });
  const rowOf = (what: string, cost: Cost): Row => {
    const ratio = cost.micros / base.micros;
    const target = `${ratio.toFixed(2)} times the CPU time, at most about 2`;
    return [what, describe([cost]), verdict(target, ratio <= 2)];
  };
  return [
    [
      `MiB that ${formatInteger(10 * JOBS)} waiting jobs add to all servers`,
      formatInteger(addedMiB),
      verdict("at most 100", addedMiB <= 100),
    ],
    rowOf("ten times as many jobs, which lie together", moreJobs),
    rowOf("ten times as many keys", moreKeys),
  ];
}

async function compareWithEarlier(queues: KeyedQueues, folder: string): Promise<void> {
  const { Client } = await import(toFileUrl(resolve(folder, "lib/client/mod.ts")).href);
  const harness = new Harness(resolve(folder, "dist/trilog"));
  const controlHarness = new Harness(await binary());
  try {
    const earlier = await KeyedQueues.start(harness, Client);
    const control = await KeyedQueues.start(controlHarness);
    for (const fresh of [earlier, control]) await fresh.run({ ...PLAIN, jobs: scaled(40_000) });
    const [now, before, again] = await measureInterleaved(
      Number(flags.rounds),
      [queues, earlier, control],
      (subject) => subject.run(PLAIN),
    );
    const ratio = medianOf(now, "perSecond") / medianOf(before, "perSecond");
    await report(null, ["a queue without limits for keys", "figure", "target"], [
      ["the earlier build", describe(before), ""],
      [CONTROL, describe(again), ""],
      [
        "this build",
        describe(now),
        verdict(`${ratio.toFixed(2)} times that rate, at least 0.95`, ratio >= 0.95),
      ],
    ]);
  } finally {
    await Promise.all([harness.dispose(), controlHarness.dispose()]);
  }
}

// Memory is measured first, while the servers have little garbage to release.
const PARTS = { scaling: measureScaling, latency: measureLatency, throughput: measureThroughput };
const NAMES = [...Object.keys(PARTS), "earlier"];
const chosen = typeof flags.only === "string" ? flags.only.split(",") : NAMES;
if (chosen.some((name) => !NAMES.includes(name))) {
  console.error(`Cannot run --only ${flags.only}: the parts are ${NAMES.join(", ")}`);
  Deno.exit(2);
}

await withHarness(async (harness) => {
  const queues = await startWarm(harness);
  const rows: Row[] = [];
  for (const [name, measure] of Object.entries(PARTS)) {
    if (chosen.includes(name)) rows.unshift(...await measure(queues));
  }
  if (rows.length > 0) await report(null, ["what", "figure", "target"], rows);
  if (!chosen.includes("earlier")) return;
  if (typeof flags.earlier !== "string") {
    console.error("The part `earlier` needs --earlier FOLDER.");
  } else await compareWithEarlier(queues, flags.earlier);
});
