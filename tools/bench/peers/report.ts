/** This module writes the measurements to docs/ as raw results, tables of medians and a chart. */

import { join } from "@std/path";
import { outputOf } from "../../harness/programs.ts";
import { markdownTable, writeReadmeTable } from "../../harness/readme_table.ts";
import { barChart } from "./chart.ts";
import { baselineTable, comparisonTable, type Result } from "./comparison.ts";
import { OTHER_BUILDS, type Part, PREVIOUS, type Row, type TableName } from "./part.ts";
import type { Peer } from "./peer.ts";
import { median, RESULTS_PAGE } from "../figures.ts";
import { formatFigure, PARTS } from "./rows.ts";

const RESULTS = join(import.meta.dirname!, "results.jsonl");

/** Returns the median of each system that has results for the row. */
function mediansOf(results: readonly Result[], { title }: Row): Map<string, number> {
  const bySystem = Map.groupBy(results.filter(({ row }) => row === title), ({ system }) => system);
  return new Map(
    [...bySystem].map(([system, all]) => [system, median(all.map((one) => one.value))]),
  );
}

/** Returns the factor by which trilog is better than the best of the other systems. */
function ratioOf(
  { unit }: Row,
  medians: ReadonlyMap<string, number>,
  [ours, ...peers]: readonly Peer[],
): string {
  const others = peers.flatMap(({ name, isOurs }) => isOurs ? [] : medians.get(name) ?? []);
  const trilogMedian = medians.get(ours.name);
  if (trilogMedian === undefined || others.length === 0 || unit === "") return "";
  return (unit === "/s" ? trilogMedian / Math.max(...others) : Math.min(...others) / trilogMedian)
    .toFixed(1);
}

function rowsOf({ loads }: Part): Row[] {
  return loads.flatMap(({ rows }) => rows);
}

function rowsIn(results: readonly Result[]): Row[] {
  return besideFirstPeer(PARTS).map(([row]) => row)
    .filter(({ title }) => results.some(({ row }) => row === title));
}

function partsIn(table: TableName): Part[] {
  return PARTS.filter(({ tables = ["peers"] }) => tables.includes(table));
}

/** Returns the results for the table of all systems and for its chart. */
function peerResults(results: readonly Result[]): Result[] {
  const titles = new Set(partsIn("peers").flatMap(rowsOf).map(({ title }) => title));
  return results.filter(({ row, system }) => titles.has(row) && !OTHER_BUILDS.includes(system));
}

function besideFirstPeer(parts: readonly Part[]): (readonly [Row, string])[] {
  const pairs = parts.flatMap((part) => rowsOf(part).map((row) => [row, part.peers[0]] as const));
  // Two parts may measure the same row.
  return [...new Map(pairs.map((pair) => [pair[0].title, pair])).values()];
}

/** Returns the tables that have results, by the names of their markers in tools/bench/README.md. */
function pageTablesOf(results: readonly Result[], peers: readonly Peer[]): Map<string, string> {
  const ofPeers = peerResults(results);
  const tables = {
    everyday: comparisonTable(results, besideFirstPeer(partsIn("everyday"))),
    transactions: comparisonTable(results, besideFirstPeer(partsIn("transactions"))),
    peers: ofPeers.length === 0 ? null : tableOf(ofPeers, peers),
  };
  return new Map(
    Object.entries(tables).flatMap(([mark, table]) =>
      table === null ? [] : [[mark, table] as const]
    ),
  );
}

/** Returns the tables to print. Unlike the manual, they show targets and the previous build. */
export function printedTablesOf(results: readonly Result[], peers: readonly Peer[]): string[] {
  const previousRows = rowsIn(results.filter(({ system }) => system === PREVIOUS));
  const withTargets = [
    besideFirstPeer(partsIn("targets")),
    previousRows.flatMap((row) => OTHER_BUILDS.map((name) => [row, name] as const)),
  ].map((pairs) => comparisonTable(results, pairs, { showsTargets: true }));
  const ofPage = pageTablesOf(results, peers);
  const baselines = baselineTable(results, rowsIn(results));
  return [baselines, ...withTargets, ofPage.get("transactions"), ofPage.get("peers")]
    .filter((table) => typeof table === "string");
}

/** Returns the table of medians. The first element of `peers` is trilog. */
function tableOf(results: readonly Result[], peers: readonly Peer[]): string {
  const bySystem = Map.groupBy(results, ({ system }) => system);
  const present = peers.filter(({ name }) => bySystem.has(name));
  // A run of some parts leaves the other rows at an earlier release.
  const titleOf = ({ name }: Peer) =>
    `${name} ${[...new Set(bySystem.get(name)!.map(({ version }) => version))].join(" or ")}`;
  const lines = rowsIn(results).map((row) => {
    const medians = mediansOf(results, row);
    const cells = present.map(({ name }) =>
      medians.has(name) ? formatFigure(medians.get(name)!, row.unit) : ""
    );
    return [row.title, ...cells, ratioOf(row, medians, peers)];
  });
  return markdownTable(
    ["", ...present.map(titleOf), "times the best other"],
    [["a confirmed write is", ...present.map(({ confirms }) => confirms), ""], ...lines],
  );
}

function chartOf(results: readonly Result[], peers: readonly Peer[]): string {
  const groups = rowsIn(results).filter(({ isInChart }) => isInChart).map((row) => ({
    title: `${row.title}${row.unit === "/s" ? "" : " (shorter is better)"}`,
    bars: [...mediansOf(results, row)].map(([system, value]) => ({
      label: `${system}, ${peers.find(({ name }) => name === system)!.confirms}`,
      value,
      text: formatFigure(value, row.unit),
      isOurs: peers.some(({ name, isOurs }, at) => name === system && (at === 0 || isOurs)),
    })),
  }));
  return barChart("trilog and other systems", groups);
}

/**
 * Saves new results. They replace all earlier results of the same rows, and other rows are kept.
 */
export async function saveResults(fresh: readonly Result[], peers: readonly Peer[]): Promise<void> {
  const earlier = Deno.readTextFileSync(RESULTS).split("\n").filter((line) => line !== "")
    .map((line): Result => JSON.parse(line))
    .filter(({ row }) => !fresh.some((result) => result.row === row));
  const all = [...earlier, ...fresh].filter(({ system }) => !OTHER_BUILDS.includes(system));
  const results = rowsIn(all).flatMap(({ title }) => all.filter(({ row }) => row === title));
  Deno.writeTextFileSync(RESULTS, results.map((result) => `${JSON.stringify(result)}\n`).join(""));
  const chart = join(import.meta.dirname!, "results.svg");
  Deno.writeTextFileSync(chart, chartOf(peerResults(results), peers));
  await outputOf([Deno.execPath(), "fmt", "--quiet", chart]);
  const tables = pageTablesOf(results, peers);
  for (const [mark, table] of tables) await writeReadmeTable(mark, table, RESULTS_PAGE);
}
