/**
 * This script measures the mix by the faults of `acceptance.ts`. It brings each back with its mutant,
 * and runs the seeds that draw its features until one breaks a promise that the fault explains. Other
 * failures are printed and skipped. Arguments select mutants by name.
 *
 *     --seconds N   limits the processor time for each fault (default: 600)
 *     --restart     forgets the earlier results
 *     --save        stores the shrunk plan of each fault that is found
 *
 * The results are kept in dist/tests. A later run skips the faults that were found, and continues
 * the others with their next seeds.
 */

import { parseArgs } from "@std/cli/parse-args";
import { join } from "@std/path";
import { tableLines } from "../../../../lib/terminal/table.ts";
import { ROOT } from "../../../runner/durations.ts";
import { Progress } from "../../../runner/progress.ts";
import { KNOWN_FAULTS, type KnownFault, RELEASED_FAULTS } from "./acceptance.ts";
import { hunt, type HuntResult, savePlan } from "./hunt.ts";

const RESULTS = join(ROOT, "dist", "tests", "mix_acceptance.txt");
const NEEDED = 25;
const NOT_RUN: HuntResult = { seed: 0, runs: 0, seconds: 0, failure: null };

const flags = parseArgs(Deno.args, { string: ["seconds"], boolean: ["restart", "save"] });
const limit = Number(flags.seconds ?? 600);
if (flags.restart) await Deno.remove(RESULTS).catch(() => {});
const progress = new Progress(RESULTS);

function resultOf({ mutant }: Pick<KnownFault, "mutant">): HuntResult {
  return JSON.parse(progress.resultOf(mutant) ?? JSON.stringify(NOT_RUN));
}

const faults = [...KNOWN_FAULTS, ...RELEASED_FAULTS];
for (const { mutant, features, promises, outside } of faults) {
  const earlier = resultOf({ mutant });
  const isChosen = flags._.length === 0 || flags._.includes(mutant);
  if (!isChosen || outside || earlier.failure !== null || earlier.seconds >= limit) continue;
  const [seconds, from] = [limit - earlier.seconds, earlier.seed + 1];
  const found = await hunt({ mutant, features, promises, seconds, from, system: "mix" });
  const sums = { runs: earlier.runs + found.runs, seconds: earlier.seconds + found.seconds };
  progress.record(mutant, JSON.stringify({ ...found, ...sums }));
  console.error(`${mutant}: ${found.failure ?? "not found"}`);
  if (flags.save && found.failure !== null) await savePlan(mutant, "mix", found.seed);
}

const rows = faults.map((fault) => {
  const { seed, runs, seconds, failure } = resultOf(fault);
  const verdict = failure === null ? fault.outside ?? "not found" : failure.split(": ")[0];
  return [fault.commit, fault.mutant, failure ? seed : "", runs, Math.round(seconds), verdict];
});
const titles = ["commit", "mutant", "seed", "runs", "seconds", "broken promise"];
console.log(tableLines(titles, rows).join("\n"));
const count = (list: readonly KnownFault[]) => list.filter((one) => resultOf(one).failure).length;
console.log(
  `The mix has found ${count(KNOWN_FAULTS)} of the ${KNOWN_FAULTS.length} faults that reviews ` +
    `found, and ${
      count(RELEASED_FAULTS)
    } of the ${RELEASED_FAULTS.length} faults of release 0.5.0.`,
);
if (count(KNOWN_FAULTS) < NEEDED || count(RELEASED_FAULTS) < RELEASED_FAULTS.length) Deno.exit(1);
