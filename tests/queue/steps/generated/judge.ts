/**
 * This module derives what a program must do from its text alone, and compares an outcome with that.
 * Interrupted runs, uninterrupted ones and both languages must therefore all be equal.
 */

import { equal } from "@std/assert";
import type { Mistake } from "./mistakes.ts";
import { flattened, type Part, partsOf, type Program } from "./programs.ts";

/** What happens at one point of a handler. A `failure` and a `stop` happen only once. */
export interface Interruption {
  readonly kind: "failure" | "stop" | "wait";
  readonly point: string;
}

export interface Outcome {
  readonly state: "done" | "dead" | "suspended" | "running";
  readonly result: unknown;
  readonly error: string | null;
  /** The values of the steps and cursors, and null for each wait that has ended. */
  readonly steps: Record<string, unknown>;
  /** The messages, including those of children. */
  readonly messages: string[];
  /** The winners that each race has had in any run. */
  readonly winners: Record<string, string[]>;
  /** The steps whose functions have returned more than once. */
  readonly repeated: string[];
  /** What the handler has done after a refused call: `caught`, or even `refunded`. */
  readonly reactions: string[];
  readonly warnings: string[];
}

export const INSERTED_WAIT = "inserted";
const REFUSALS = {
  second_wait: /already in wait/,
  reused_name: /has used this name already/,
  wait_in_step: /a step cannot wait/,
  bad_duration: /not a number|nor a number/,
  unclear_send: /which step sends a message.*send/,
};

class Declined {}

/** Evaluates a program as if nothing could interrupt it, with the winners of an outcome. */
class Expectation {
  readonly steps: Record<string, unknown> = {};
  readonly messages: string[] = [];

  constructor(private readonly outcome: Outcome) {}

  of(part: Part, round: string): unknown {
    const name = part.id + round;
    const inner = (one: Part) => this.of(one, round);
    switch (part.kind) {
      case "step":
        if (part.ending === "declines") throw new Declined();
        if (part.hasInnerStep) this.steps[`${name} inner`] = 1;
        if (part.send !== null) this.messages.push(name);
        return this.steps[name] = [name, part.send !== null];
      case "send":
        this.messages.push(name);
        return [name];
      case "cursor":
        for (let page = 0; part.send !== null && page < part.pages; page += 1) {
          this.messages.push(`${name} page ${page}`);
        }
        return [name, this.steps[name] = part.pages];
      case "sleep":
      case "deadline":
        return [name, this.steps[name] = null];
      case "signal":
        this.steps[name] = null;
        return [name, part.source === "never" ? null : "yes"];
      case "children": {
        const children = Array.from({ length: part.count }, (_, at) => `${name} child ${at}`);
        this.steps[name] = null;
        this.messages.push(...children);
        return [name, ...children];
      }
      case "timeout":
        return [name];
      case "loop": {
        const ofRound = (_, at) => this.of(part.parts[0], `${round}.${at}`);
        return [name, ...Array.from({ length: part.times }, ofRound)];
      }
      case "try":
        try {
          return [name, inner(part.parts[0])];
        } catch (thrown) {
          if (!(thrown instanceof Declined)) throw thrown;
          return [name, inner(part.parts[1])];
        }
      case "race":
      case "any":
        return this.ofRace(part, round);
      default:
        return [name, ...partsOf(part).map(inner)];
    }
  }

  private ofRace(race: Part, round: string): unknown {
    const name = race.id + round;
    const [winner] = this.outcome.winners[name] ?? [];
    const won = partsOf(race).find(({ id }) => id + round === winner);
    if (won === undefined) return [name, "no winner"];
    // A loser may be cancelled at any step, but each of its stored steps must have its message.
    for (const { id } of partsOf(race).filter((part) => part !== won).flatMap(flattened)) {
      for (const [step, value] of Object.entries(this.outcome.steps)) {
        if (step.split(" ")[0] !== id + round) continue;
        this.steps[step] = value;
        if (Array.isArray(value) && value[1]) this.messages.push(step);
      }
    }
    this.steps[`${name} book ${winner}`] = winner;
    return [name, this.of(won, round)];
  }
}

function problemOfRefusal({ body }: Program, { state, error, reactions }: Outcome): string | null {
  const { call } = partsOf(body).at(-1) as Part & { kind: "refused" };
  if (state !== "dead" || !REFUSALS[call].test(error!)) return `${call} ends ${state}: ${error}`;
  const forbidden = ["second_wait", "bad_duration"].includes(call) ? "caught" : "refunded";
  return reactions.includes(forbidden) ? `after ${call}, the handler has ${forbidden}` : null;
}

/** Returns how much of a program can be checked, given its mistakes. */
export function checksOf(mistakes: readonly Mistake[]): "all" | "uninterrupted" | "none" {
  if (mistakes.some((one) => one !== "refused" && one !== "sendInCursorLoop")) return "none";
  return mistakes.includes("refused") ? "uninterrupted" : "all";
}

/** Returns what is wrong with an outcome, or null. */
export function problemOf(
  program: Program,
  mistakes: readonly Mistake[],
  interruption: Interruption | null,
  outcome: Outcome,
): string | null {
  if (mistakes.includes("refused")) return problemOfRefusal(program, outcome);
  const { state, error, winners, repeated, warnings } = outcome;
  if (state !== "done") return `the job is ${state}${error === null ? "" : `: ${error}`}`;
  const changed = Object.entries(winners).find(([, { length }]) => length > 1);
  if (changed) return `race ${changed[0]} was won by ${changed[1].join(" and by ")}`;
  if (repeated.length > 0 && interruption?.kind !== "stop") return `step ${repeated} ran twice`;
  const expectation = new Expectation(outcome);
  const { [INSERTED_WAIT]: _, ...steps } = outcome.steps;
  const mayLackPages = mistakes.includes("sendInCursorLoop") &&
    warnings.some((line) => line.includes("between two saves"));
  const compared = (all: string[]) =>
    all.filter((one) => !mayLackPages || !one.includes(" page ")).toSorted();
  const pairs = {
    result: [outcome.result, expectation.of(program.body, "")],
    steps: [steps, expectation.steps],
    messages: [compared(outcome.messages), compared(expectation.messages)],
  };
  for (const [what, pair] of Object.entries(pairs)) {
    const [actual, expected] = pair.map((value) => JSON.stringify(value));
    const isEqual = actual === expected || equal(pair[0], pair[1]);
    if (!isEqual) return `it has the ${what} ${actual} instead of ${expected}`;
  }
  return null;
}
