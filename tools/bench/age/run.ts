/**
 * This benchmark (`deno task bench age`) grows one partition to 10 and then to 100 million small,
 * uneven batches, of which 1% are aborted. At each size it starts a server in 256 MiB, reads from the
 * whole log, writes through a checkpoint, and restarts. It fails if a target is missed. It needs Linux.
 *
 *     --batches N,N       the sizes, in ascending multiples of 1,000 (default 10e6,100e6)
 */

import { parseArgs } from "@std/cli/parse-args";
import { type Harness, withHarness } from "../../harness/harness.ts";
import { formatInteger, report } from "../figures.ts";
import { enforcedLimit } from "../memory_limit.ts";
import { OldServer } from "./old_server.ts";

const LIMIT_MIB = 256;

/** Each figure has a title, and the factor by which it may grow from the first size to the last. */
const FIGURES = [
  ["peak MiB", 1.5],
  ["peak MiB after a restart", 1.5],
  ["longest pause, ms", 1.5],
  ["start that replays 400,000 batches, ms", 2],
  ["restart after a checkpoint, ms", 2],
] as const;

async function measureSizes(harness: Harness, sizes: readonly number[]): Promise<void> {
  const limit = enforcedLimit(LIMIT_MIB * 2 ** 20);
  console.error(`The memory is limited by ${limit?.description ?? "--memory alone"}.`);
  const server = new OldServer(harness);
  const start = () =>
    server.start([...limit?.prefix ?? [], harness.binary], `--memory=${LIMIT_MIB}MiB`);
  await start();
  await server.stop();
  const columns: number[][] = [];
  for (const [at, size] of sizes.entries()) {
    server.generate(size - (sizes[at - 1] ?? 0));
    const startMs = await start();
    await server.check();
    const pauseMs = await server.longestPauseMs();
    await server.stop();
    const { peakMiB } = server;
    const restartMs = await start();
    await server.check();
    await server.stop();
    columns.push([peakMiB, server.peakMiB, pauseMs, startMs, restartMs]);
    console.error(columns[at].map(formatInteger).join(" / "));
  }
  const rows = FIGURES.map(([title, factor], at) => {
    const values = columns.map((column) => column[at]);
    const ratio = values.at(-1)! / values[0];
    const isMet = ratio <= factor && (!title.includes("MiB") || Math.max(...values) <= LIMIT_MIB);
    if (!isMet) Deno.exitCode = 1;
    return [title, ...values.map(formatInteger), ratio.toFixed(2), isMet ? "met" : "missed"];
  });
  await report(null, ["batches", ...sizes.map(formatInteger), "ratio", "target"], rows);
}

if (import.meta.main) {
  const flags = parseArgs(Deno.args, { string: ["batches"] });
  const { batches = "10e6,100e6" } = flags;
  const sizes = String(batches).split(",").map(Number);
  if (!sizes.every((size, at) => size % 1_000 === 0 && size > (sizes[at - 1] ?? 0))) {
    throw new Error(`Cannot use --batches ${batches}: give ascending multiples of 1,000`);
  }
  await withHarness((harness) => measureSizes(harness, sizes));
}
