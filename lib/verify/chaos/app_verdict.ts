/**
 * This module produces the verdict on a program that was killed between processing messages and
 * acknowledging them. Each message is a numbered order, such as `order 17`.
 */

import { listed } from "../../base/text/listed.ts";
import { counted } from "../../base/text/units.ts";
import type { Outcome } from "./outcome.ts";

export interface AppVerdict {
  readonly outcome: Outcome;
  readonly orders: number;
  readonly kills: number;
  /**
   * The orders that were processed more than once. `missing` lists the orders that were never
   * processed.
   */
  readonly repeated: readonly number[];
  readonly missing: readonly number[];
  /** The verdict as human-readable lines. The first line is the summary. */
  readonly lines: readonly string[];
}

const MAX_LISTED_ORDERS = 10;

/**
 * Returns the verdict. `linesByOrder` maps each order number to the lines that the program printed for it.
 * `isFinished` is whether its group has acknowledged every order. Until then, a missing order is not lost.
 */
export function appVerdictOf(
  orders: number,
  linesByOrder: ReadonlyMap<number, readonly string[]>,
  kills: number,
  isFinished = true,
): AppVerdict {
  const numbers = Array.from({ length: orders }, (_, at) => at + 1);
  const count = (number: number) => linesByOrder.get(number)?.length ?? 0;
  const repeated = numbers.filter((number) => count(number) > 1);
  const missing = numbers.filter((number) => count(number) === 0);
  const verb = verbOf([...linesByOrder.values()].flat()[0] ?? "");
  const lost = isFinished ? missing : [];
  const isBroken = repeated.length + lost.length > 0;
  const outcome = isBroken ? "broken" : missing.length > 0 ? "inconclusive" : "kept";
  const violations = [
    ...repeated.map((number) => `order ${number} was ${verb} ${times(count(number))}`),
    ...lost.map((number) => `order ${number} was never ${verb}`),
  ];
  const shareOfOrders = (count: number) => `${count} of ${orders} orders`;
  const violationSummaries = [
    ...repeated.length > 0 ? [`${verb} ${shareOfOrders(repeated.length)} more than once`] : [],
    ...lost.length > 0 ? [`never ${verb} ${shareOfOrders(lost.length)}`] : [],
  ];
  const killed = `the program was killed ${counted(kills, "time")}`;
  const findings = {
    kept: `it ${verb} each of ${orders} orders once`,
    broken: `it ${listed(violationSummaries)}`,
    inconclusive: `it stopped making progress while ${
      shareOfOrders(missing.length)
    } were still waiting`,
  };
  const summary = `${outcome.toUpperCase()}: ${findings[outcome]}; ${killed}`;
  const overflowLines = violations.length > MAX_LISTED_ORDERS
    ? [`and ${violations.length - MAX_LISTED_ORDERS} more`]
    : [];
  const lines = [
    summary,
    ...[...violations.slice(0, MAX_LISTED_ORDERS), ...overflowLines].map((line) => `  ${line}`),
  ];
  return { outcome, orders, kills, repeated, missing, lines };
}

/**
 * Returns the verb of a line, such as `charged` for `charged order 17`. The verdict uses it both as
 * a past tense and as a participle.
 */
function verbOf(line: string): string {
  return /^(\p{L}+) order \d+$/u.exec(line)?.[1] ?? "handled";
}

function times(count: number): string {
  return count === 2 ? "twice" : `${count} times`;
}
