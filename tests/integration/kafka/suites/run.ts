/**
 * This script runs a client's own test suite against trilog. The tests connect to hard-coded
 * addresses, so they run in a separate network namespace in which nothing else listens. The output
 * of each test is saved in dist/kafka-suites/SUITE.
 *
 *     deno run -A tests/integration/kafka/suites/run.ts kafka-go Reader     runs the matching tests
 */

import { join } from "@std/path";
import { binary, withHarness } from "../../../../tools/harness/harness.ts";
import { findProgram } from "../../../../tools/harness/programs.ts";
import { franzGo, kafkaGo } from "./go.ts";
import { librdkafka } from "./librdkafka.ts";
import { reasonFor } from "./reasons.ts";
import { type Run, type Suite, SUITES_DIRECTORY, type Verdict } from "./suite.ts";

export const suites = {
  "franz-go": franzGo,
  "kafka-go": kafkaGo,
  // Many tests can run at once, because most of them wait for timeouts.
  "librdkafka": librdkafka("librdkafka", /^(?!.*share_consumer)/, 16),
  "librdkafka-share": librdkafka("librdkafka-share", /share_consumer/, 8),
} as const satisfies Record<string, Suite>;
export type SuiteName = keyof typeof suites;

/** The outcome of each test. A failure that has a reason in `reasons.ts` is `excused`. */
export type Outcomes = Readonly<Record<string, Verdict["outcome"] | "excused">>;

const INSIDE = "--inside";
const ISOLATED = ["-rn", "sh", "-c", 'ip link set lo up && exec "$@"', "sh"];

/**
 * Returns the outcome of each test. If the suite cannot run here, prints the reason and returns
 * null.
 */
export async function runSuite(name: SuiteName, only = ""): Promise<Outcomes | null> {
  const unshare = findProgram("unshare -rn, with ip", ["unshare"], [...ISOLATED, "true"]);
  const needed = Object.entries(suites[name].needs)
    .map(([program, probe]) => findProgram(program, [program], probe));
  if (unshare === null || needed.includes(null)) return null;
  Deno.mkdirSync(join(SUITES_DIRECTORY, name), { recursive: true });
  await suites[name].build();
  await binary();
  const self = [Deno.execPath(), "run", "-A", "--no-check", import.meta.filename!];
  const args = [...ISOLATED, ...self, name, only, INSIDE];
  const { success, stdout } = await new Deno.Command(unshare, { args, stderr: "inherit" }).output();
  if (!success) throw new Error(`Cannot run the tests of ${name}: see above`);
  return JSON.parse(new TextDecoder().decode(stdout));
}

/** Saves the output of a test, and prints and returns its outcome. */
function record(suite: SuiteName, verdict: Verdict): [string, Outcomes[string]] {
  const { test, printed } = verdict;
  const file = `${test.replaceAll(/[^\w.]+/g, "_")}.log`;
  Deno.writeTextFileSync(join(SUITES_DIRECTORY, suite, file), printed);
  const reason = verdict.outcome === "failed" ? reasonFor(suite, verdict) : null;
  const outcome = reason === null ? verdict.outcome : "excused";
  console.error(`${outcome} ${test}${reason === null ? "" : ` (${reason})`}`);
  return [test, outcome];
}

function runInside(name: SuiteName, only: string): Promise<void> {
  return withHarness(async (harness) => {
    /** The outcomes of the last attempt of each run. */
    const outcomes = new Map<Run, Outcomes>();
    /** Executes the runs, and returns those in which a test failed unexpectedly. */
    const runAll = async (left: Run[], concurrency: number) => {
      const unexpectedFailures = new Set<Run>();
      const runNext = async () => {
        for (let run = left.shift(); run !== undefined; run = left.shift()) {
          const results = Object.fromEntries((await run()).map((verdict) => record(name, verdict)));
          outcomes.set(run, results);
          if (Object.values(results).includes("failed")) unexpectedFailures.add(run);
        }
      };
      await Promise.all(Array.from({ length: concurrency }, runNext));
      return [...unexpectedFailures];
    };
    const { prepare, concurrency } = suites[name];
    const unexpectedFailures = await runAll(await prepare(harness, new RegExp(only)), concurrency);
    // Retry with less concurrency, because many tests assert on wall time and may have been slowed
    // down.
    await runAll(unexpectedFailures, Math.ceil(concurrency / 4));
    console.log(JSON.stringify(Object.assign({}, ...outcomes.values())));
  });
}

if (import.meta.main) {
  const [name, only = "", where] = Deno.args as [SuiteName, string?, string?];
  if (!Object.hasOwn(suites, name)) {
    console.error(`usage: run.ts ${Object.keys(suites).join("|")} [PATTERN]`);
    Deno.exit(2);
  }
  if (where === INSIDE) await runInside(name, only);
  else await runSuite(name, only);
}
