/** This module measures one load on several systems, in alternating rounds. */

import { outputOf } from "../../harness/programs.ts";
import type { Result } from "./comparison.ts";
import type { Context, Load } from "./part.ts";
import { formatFigure } from "./rows.ts";
import { type Failures, logProgress, type System } from "./systems.ts";

/** After this many failed rounds, a system is left out of the rest of the load. */
const MAX_FAILED_ROUNDS = 2;

/** Returns the results of one round. Rounds below 1 are warm-ups. */
async function measureRound(
  load: Load,
  { name: system, version, nodes }: System,
  round: number,
  context: Context,
): Promise<Result[]> {
  // Flush the page cache, so that one system's pending writes do not slow down the next system.
  await outputOf(["sync"]);
  const figures = await load.run(nodes, context);
  if (load.rows.length === 0) logProgress(`warm-up ${system}`);
  return load.rows.flatMap(({ title: row, field, unit }) => {
    const value = figures?.[field];
    if (value === undefined) return [];
    logProgress(`${round < 1 ? "warm-up" : round} ${system}: ${row}: ${formatFigure(value, unit)}`);
    return round < 1 ? [] : [{ row, round, system, version, value: Number(value.toPrecision(4)) }];
  });
}

/** Returns the results of all rounds that have succeeded, and records the others as failures. */
export async function measureLoad(
  load: Load,
  systems: readonly System[],
  rounds: number,
  context: Context,
  failures: Failures,
): Promise<Result[]> {
  const { warmUps = 1 } = load;
  const title = load.rows[0]?.title ?? "warm-up";
  const results: Result[] = [];
  const failed: System[] = [];
  for (let round = 1 - (warmUps ?? 0); round <= (warmUps === null ? 1 : rounds); round += 1) {
    // The order changes, so that no system always runs after the same other one.
    for (const system of round % 2 === 0 ? systems.toReversed() : systems) {
      if (failed.filter((one) => one === system).length >= MAX_FAILED_ROUNDS) continue;
      const action = `measure ${system.name} (${title}, round ${round})`;
      const found = await failures.attempt(
        action,
        () => measureRound(load, system, round, context),
      );
      if (found === undefined) failed.push(system);
      else results.push(...found);
    }
  }
  for (const { name, harness } of new Set(failed)) {
    logProgress(`what ${name} logged: ${harness.saveLogs()}`);
  }
  await failures.attempt(`end the load (${title})`, () => load.stop?.());
  return results;
}
