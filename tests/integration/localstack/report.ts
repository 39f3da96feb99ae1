/** This module compares the outcomes of LocalStack's tests with the failures that are expected. */

import { join } from "@std/path";
import { markdownTable, writeReadmeTable } from "../../../tools/harness/readme_table.ts";
import { REASONS } from "./reasons.ts";

const PAGE = join(import.meta.dirname!, "README.md");

/** The outcome of one case, which is a test with one value for each of its parameters. */
export interface Outcome {
  readonly test: string;
  /** The name of the test with its parameters. */
  readonly name: string;
  /** This is empty if the case has passed. */
  readonly failure: string;
}

function isExplained({ test, failure }: Outcome): boolean {
  return REASONS[test]?.symptom.test(failure) ?? false;
}

function share(failed: number, total: number): string {
  return `${total - failed} of ${total}`;
}

/**
 * Prints the result, and returns whether every failure has its reason. Only such a result of the
 * whole suite is written into README.md.
 */
export async function report(outcomes: readonly Outcome[], isWhole: boolean): Promise<boolean> {
  const failures = outcomes.filter(({ failure }) => failure !== "");
  const unexplained = failures.filter((outcome) => !isExplained(outcome));
  for (const { name, failure } of unexplained) console.log(`${name} fails:\n${failure}\n`);
  const [tests, failed] = [outcomes, failures].map((some) => new Set(some.map(({ test }) => test)));
  for (const test of tests) {
    if (test in REASONS && !failed.has(test)) console.log(`${test} passes, but has a reason`);
  }
  const summary = `${share(failed.size, tests.size)} tests pass, and ` +
    `${share(failures.length, outcomes.length)} cases, which count each dialect and parameter.`;
  console.log(summary);
  if (unexplained.length > 0) return false;
  // A test that depends on timing is listed even if it has passed in this run.
  const rows = Object.keys(REASONS).sort().map((test) => [`\`${test}\``, REASONS[test].reason]);
  const table = markdownTable(["failing test", "reason"], rows);
  if (isWhole) await writeReadmeTable("localstack", `${summary}\n\n${table}`, PAGE);
  return true;
}
