/**
 * Runs a client's own tests against trilog. They dial addresses that stand in their text, so they
 * get a network of their own, in which nothing else listens. What each test printed is kept in
 * dist/kafka-suites/SUITE.
 *
 *     deno run -A tests/clients/kafka/suites/run.ts kafka-go Reader     the tests that match
 */

import { join } from "@std/path";
import { binary, withHarness } from "../../../e2e/harness.ts";
import { findProgram } from "../../../programs.ts";
import { franzGo, kafkaGo } from "./go.ts";
import { librdkafka } from "./librdkafka.ts";
import { reasonFor } from "./reasons.ts";
import { PLACE, type Run, type Suite, type Verdict } from "./suite.ts";

export const suites = {
  "franz-go": franzGo,
  "kafka-go": kafkaGo,
  // Most of them wait for timeouts.
  "librdkafka": librdkafka(/^(?!.*share_consumer)/, 16),
  "librdkafka-share": librdkafka(/share_consumer/, 4),
} as const satisfies Record<string, Suite>;
export type SuiteName = keyof typeof suites;

export type Outcomes = Readonly<Record<string, Verdict["outcome"]>>;

const INSIDE = "--inside";
const ISOLATED = ["-rn", "sh", "-c", 'ip link set lo up && exec "$@"', "sh"];

/** By test; null, after a line that says what is missing, where this machine cannot run them. */
export async function runSuite(name: SuiteName, only = ""): Promise<Outcomes | null> {
  const unshare = findProgram("unshare -rn, with ip", ["unshare"], [...ISOLATED, "true"]);
  const needed = Object.entries(suites[name].needs)
    .map(([program, probe]) => findProgram(program, [program], probe));
  if (unshare === null || needed.includes(null)) return null;
  Deno.mkdirSync(join(PLACE, name), { recursive: true });
  await suites[name].build();
  await binary();
  const self = [Deno.execPath(), "run", "-A", "--no-check", import.meta.filename!];
  const args = [...ISOLATED, ...self, name, only, INSIDE];
  const { success, stdout } = await new Deno.Command(unshare, { args, stderr: "inherit" }).output();
  if (!success) throw new Error(`Cannot run the tests of ${name}: see above`);
  return JSON.parse(new TextDecoder().decode(stdout));
}

function runInside(name: SuiteName, only: string): Promise<void> {
  return withHarness(async (harness) => {
    const outcomes: Record<string, Verdict["outcome"]> = {};
    /** Gives the runs in which a test failed without a reason. */
    const runAll = async (left: Run[], atOnce: number) => {
      const strange = new Set<Run>();
      const runNext = async () => {
        for (let run = left.shift(); run !== undefined; run = left.shift()) {
          for (const { test, outcome, printed } of await run()) {
            Deno.writeTextFileSync(join(PLACE, name, `${test}.log`), printed);
            console.error(`${outcome} ${test}`);
            outcomes[test] = outcome;
            if (outcome === "failed" && reasonFor(name, test) === null) strange.add(run);
          }
        }
      };
      await Promise.all(Array.from({ length: atOnce }, runNext));
      return [...strange];
    };
    const { prepare, atOnce } = suites[name];
    const strange = await runAll(await prepare(harness, new RegExp(only)), atOnce);
    // Many assert wall time, which their neighbours may have taken.
    await runAll(strange, Math.ceil(atOnce / 4));
    console.log(JSON.stringify(outcomes));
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
