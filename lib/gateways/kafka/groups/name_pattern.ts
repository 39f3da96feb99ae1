/**
 * PURE. This module matches whole names against a client's regular expression in linear time, with
 * a Thompson NFA. JavaScript's `RegExp` backtracks, so a pattern such as `(.*)*x` would block a
 * broker for years.
 */

import { type Expression, invalidPattern, parsePattern } from "./pattern_syntax.ts";

/**
 * The maximum number of nodes in a pattern after its counted repetitions are expanded. Matching
 * takes up to this many steps per character.
 */
const MAX_NODES = 10_000;

interface State {
  /** The condition for leaving this state, or null for an unconditional transition. */
  readonly test: Extract<Expression, { kind: "character" | "assertion" }> | null;
  readonly next: State[];
}

export class NamePattern {
  private readonly end: State = { test: null, next: [] };
  private readonly start: State;
  private nodeCount = 0;

  /** Compiles a pattern. Throws a `KafkaRefusal` if it is not valid RE2 syntax. */
  constructor(text: string) {
    this.start = this.build(parsePattern(text), this.end);
  }

  matches(name: string): boolean {
    let states = epsilonClosure([this.start], name, 0);
    for (let position = 0; position < name.length && states.size > 0; position += 1) {
      const nextStates = [...states].flatMap(({ test, next }) =>
        test?.kind === "character" && test.matches(name[position]) ? next : []
      );
      states = epsilonClosure(nextStates, name, position + 1);
    }
    return states.has(this.end);
  }

  /**
   * Builds the states for `expression` and returns the first state. After `expression` has matched,
   * matching continues at the state `after`.
   */
  private build(expression: Expression, after: State): State {
    this.nodeCount += 1;
    if (this.nodeCount > MAX_NODES) {
      throw invalidPattern(`the pattern expands to more than ${MAX_NODES} elements`);
    }
    switch (expression.kind) {
      case "character":
      case "assertion":
        return { test: expression, next: [after] };
      case "sequence":
        return expression.parts.reduceRight((next, part) => this.build(part, next), after);
      case "choice":
        return { test: null, next: expression.parts.map((part) => this.build(part, after)) };
      case "repeat":
        return this.repeat(expression, after);
    }
  }

  private repeat({ part, min, max }: Expression & { kind: "repeat" }, after: State): State {
    let first = after;
    if (max === Infinity) {
      first = { test: null, next: [after] };
      first.next.push(this.build(part, first));
    } else {
      for (let count = min; count < max; count += 1) {
        first = { test: null, next: [after, this.build(part, first)] };
      }
    }
    for (let count = 0; count < min; count += 1) first = this.build(part, first);
    return first;
  }
}

/**
 * Returns the given states and all states that can be reached from them without consuming a
 * character.
 */
function epsilonClosure(from: readonly State[], name: string, position: number): Set<State> {
  const states = new Set(from);
  for (const { test, next } of states) {
    const canAdvance = test === null || (test.kind === "assertion" && test.holdsAt(name, position));
    if (canAdvance) next.forEach((state) => states.add(state));
  }
  return states;
}
