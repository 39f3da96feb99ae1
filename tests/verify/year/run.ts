/**
 * This script (`deno task nightly seeds/year`) simulates a year of a cluster, and prints its memory and disk usage
 * month by month. It fails if they grow or if a guarantee is broken. README.md describes the method.
 *
 *     --seed N        selects the due times, the delays of the network and the victims of troubles
 */

import { parseArgs } from "@std/cli/parse-args";
import { heldMemory } from "../../support/memory.ts";
import { positiveNumber, refuse } from "../../runner/arguments.ts";
import { FULL_YEAR } from "./calendar.ts";
import { growthOf, leaksOf, totalDiskBytes, totalOf } from "./growth.ts";
import type { Measurement } from "./measurement.ts";
import { runYear } from "./year.ts";

/** The heap may grow by this many bytes per estimated byte of the histories. */
const HEAP_PER_HISTORY_BYTE = 2;

const options = parseArgs(Deno.args, {
  string: ["seed"],
  unknown: (word) => refuse(`${word} is unknown; the only option is --seed N`),
});
const seed = positiveNumber("--seed", options.seed) ?? 1;
const heapBytes: number[][] = [];

function printRow(cells: readonly (string | number)[]): void {
  console.log(cells.map((cell, at) => cell.toLocaleString("en-US").padStart(at ? 14 : 5)).join(""));
}

function printMonth(month: number, measurements: readonly Measurement[]): void {
  const peak = (sizeOf: (one: Measurement) => number) => Math.max(...measurements.map(sizeOf));
  const kib = (bytes: number) => Math.round(bytes / 1024);
  const heap = heldMemory().heapBytes;
  heapBytes.push([heap - HEAP_PER_HISTORY_BYTE * totalOf(measurements.at(-1)!, "bytes", true)]);
  printRow([
    month,
    peak((one) => totalOf(one, "entries", false)),
    kib(peak((one) => totalOf(one, "bytes", false))),
    kib(peak((one) => totalOf(one, "bytes", true))),
    kib(heap),
    kib(peak(totalDiskBytes)),
    peak(({ files }) => files),
  ]);
}

printRow(["month", "entries", "tables KiB", "histories KiB", "heap KiB", "disk KiB", "files"]);
const year = await runYear({ seed, calendar: FULL_YEAR, onMonth: printMonth });
const activeSeconds = Math.round(year.activeMs / 1_000);
console.log(`\nSeed ${seed} ran for ${year.days} days, of which ${activeSeconds} s were active.`);
console.log(Object.entries(year.counts).map(([name, count]) => `${name}: ${count}`).join(", "));
const leaks = [
  ...leaksOf(year.months, FULL_YEAR),
  ...growthOf("the bytes of the heap", heapBytes, 0),
];
for (const leak of leaks) console.error(`FAILED: ${leak}`);
if (leaks.length > 0) Deno.exit(1);
console.log("No guarantee was broken, and memory and disk stayed bounded.");
