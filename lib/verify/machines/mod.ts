/** This module is `trilog/raft/testing`, which tests a user's machine without sockets or files. */

import type { Machine } from "../../apps/library/machine.ts";
import { TrilogError } from "../../base/errors.ts";
import { runCluster } from "./cluster_run.ts";
import type { SimulateOptions, SimulationReport } from "./options.ts";
import { compareTwins } from "./twins.ts";

export type { Prng } from "../../base/prng.ts";
export { SimulationError, type SimulationFailure } from "./failure.ts";
export type { SimulateOptions, SimulationReport };

const OPTIONS: readonly string[] = ["command", "seed", "commands", "view", "previous"];

/**
 * Applies random commands to several copies of a machine and compares them, and then runs it on three
 * simulated nodes under crashes, partitions and wiped disks. Rejects with a {@link SimulationError}.
 */
export async function simulate<M extends Machine>(
  factory: () => M,
  // The index defers the type until `M` is known. Otherwise a drawn `{ kind: "put" }` widens to a string.
  options: [SimulateOptions<M>][M extends unknown ? 0 : never],
): Promise<SimulationReport> {
  const refuse = (reason: string) =>
    new TrilogError("invalid_argument", `Cannot simulate: ${reason}`);
  if (typeof options?.command !== "function") {
    throw refuse("the option command must be a function that draws a command");
  }
  const unknown = Object.keys(options).find((name) => !OPTIONS.includes(name));
  if (unknown !== undefined) {
    throw refuse(`there is no option ${unknown}. The options are ${OPTIONS.join(", ")}`);
  }
  const { seed = 1, commands = 200 } = options;
  if (seed !== seed >>> 0) throw refuse("the seed must be a whole number from 0 to 4294967295");
  if (!Number.isInteger(commands) || commands < 1) {
    throw refuse("commands must be a whole number from 1");
  }
  const version = compareTwins(factory, { ...options, seed, commands });
  return await runCluster(factory, (random) => options.command(random, { version }), seed, version);
}
