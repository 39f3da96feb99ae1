/**
 * PURE. Matches whole names against a client's pattern, in all ways at once (Thompson's automaton).
 * JavaScript's own patterns try one way after the other: `(.*)*x` would stop a broker for years.
 */

import { type Expression, invalidPattern, readPattern } from "./pattern_syntax.ts";

/** Parts of a pattern with its counts written out; a name takes as many steps for each character. */
const MOST_PARTS = 10_000;

interface State {
  /** Null: it leads on without a condition. */
  readonly test: Extract<Expression, { kind: "character" | "place" }> | null;
  readonly next: State[];
}

export class NamePattern {
  private readonly end: State = { test: null, next: [] };
  private readonly start: State;
  private parts = 0;

  /** Throws a `KafkaRefusal` for what RE2 would not take. */
  constructor(text: string) {
    this.start = this.build(readPattern(text), this.end);
  }

  matches(name: string): boolean {
    let states = reached([this.start], name, 0);
    for (let at = 0; at < name.length && states.size > 0; at += 1) {
      const taken = [...states].flatMap(({ test, next }) =>
        test?.kind === "character" && test.takes(name[at]) ? next : []
      );
      states = reached(taken, name, at + 1);
    }
    return states.has(this.end);
  }

  /** The state from which `expression` leads to `after`. */
  private build(expression: Expression, after: State): State {
    this.parts += 1;
    if (this.parts > MOST_PARTS) throw invalidPattern(`it has more than ${MOST_PARTS} parts`);
    switch (expression.kind) {
      case "character":
      case "place":
        return { test: expression, next: [after] };
      case "sequence":
        return expression.parts.reduceRight((next, part) => this.build(part, next), after);
      case "choice":
        return { test: null, next: expression.parts.map((part) => this.build(part, after)) };
      case "repeat":
        return this.repeat(expression, after);
    }
  }

  private repeat({ part, least, most }: Expression & { kind: "repeat" }, after: State): State {
    let first = after;
    if (most === Infinity) {
      first = { test: null, next: [after] };
      first.next.push(this.build(part, first));
    } else {
      for (let count = least; count < most; count += 1) {
        first = { test: null, next: [after, this.build(part, first)] };
      }
    }
    for (let count = 0; count < least; count += 1) first = this.build(part, first);
    return first;
  }
}

/** These states, and all that follow them without a character. */
function reached(from: readonly State[], name: string, at: number): Set<State> {
  const states = new Set(from);
  for (const { test, next } of states) {
    const leadsOn = test === null || (test.kind === "place" && test.holds(name, at));
    if (leadsOn) next.forEach((state) => states.add(state));
  }
  return states;
}
