/**
 * This module derives what a program must do from its text alone, and compares an outcome with that.
 * Interrupted runs, uninterrupted ones and both languages must therefore all be equal.
 */

import { equal } from "@std/assert";
import { FAILURES_CURSOR } from "../../../../lib/client/workflows/deferred_failures.ts";
import { SENT_CURSOR } from "../../../../lib/protocol/jobs/library_entries.ts";
import type { Mistake } from "./mistakes.ts";
import {
  flattened,
  isParallel,
  isRace,
  isWait,
  type Part,
  partsOf,
  type Program,
} from "./programs.ts";

/**
 * What happens at one point of a handler. Only a `wait` happens in every run. The handler itself asks
 * for a `retry` or a `release`. With `permanent`, a step fails, and the next sibling to end throws a
 * `PermanentError`. A `rollback` stops the worker after a write, and removes from the handler the step
 * whose failure was stored last.
 */
export interface Interruption {
  readonly kind: "failure" | "stop" | "wait" | "rollback" | Program["trouble"];
  readonly point: string;
}

export interface Outcome {
  readonly state: "done" | "dead" | "held" | "cancelled" | "suspended" | "running";
  readonly result: unknown;
  readonly error: string | null;
  /** The values of the steps and cursors, null for each wait that has ended, or `FAILED`. */
  readonly steps: Record<string, unknown>;
  /** The messages, including those of children. */
  readonly messages: string[];
  /** The winners that each race has had in any run. */
  readonly winners: Record<string, string[]>;
  /** The steps whose functions have returned more than once. */
  readonly repeated: string[];
  /**
   * What the handler has done after a refused call (`caught`, or even `refunded`), after a
   * cancellation (`started` a step), or after a sibling's failure (`rejected` its job). The
   * handler `saw` an error that a retry would have cured, or a step `overtook` its compensation, or the
   * handler `compensated` for a step that a timer had beaten. After a rollback, the job has `written`
   * to its record. A handler that has `left a thread` in a step must still store that step.
   */
  readonly reactions: string[];
  /** How often each step has declined. */
  readonly declines?: Record<string, number>;
  /** For each step, the different `StepError`s that were caught, as `NAME MAY_HAVE_SUCCEEDED`. */
  readonly caught?: Record<string, string[]>;
  /** Whether a task group of Python has cancelled the function of a step. */
  readonly hasCancelledStep?: boolean;
  readonly warnings: string[];
  /** The lines that all runs have logged. */
  readonly lines: string[];
  /** The delays that the worker has reported, each after its outcome, as in `retry 7`. */
  readonly delays: string[];
  /** The rejections that nothing has handled, each of which would end a worker's process. */
  readonly unhandled?: string[];
}

export const INSERTED_WAIT = "inserted";
export const RETRIES = 2;
export const FAILED = "failed";
export const CHOSEN_DELAY_MS = 7;
const REFUSALS = {
  second_wait: /already in wait/,
  reused_name: /has used this name already/,
  wait_in_step: /a step cannot wait/,
  bad_duration: /not a number|nor a number/,
  unclear_send: /which step sends a message.*send/,
};

class Declined {
  constructor(readonly steps: readonly string[]) {}
}

/** Evaluates a program as if nothing could interrupt it, with the winners of an outcome. */
class Expectation {
  readonly steps: Record<string, unknown> = {};
  readonly messages: string[] = [];
  /** The handler's own messages that no wait has followed, which leave only if the job is done. */
  unsent: string[] = [];
  readonly lines: string[] = [];
  private waitCount = 0;

  constructor(
    private readonly program: Program,
    private readonly outcome: Outcome,
    private readonly interruption: Interruption | null = null,
  ) {}

  /** Returns the job's result, or the failure of which it dies. */
  ofProgram(): unknown {
    return this.settled(() => this.of(this.program.body, ""));
  }

  /** A step that is a whole branch has no code around it that could log. */
  of(part: Part, round: string, isBranch = false): unknown {
    const logs = !("parts" in part) && !(isBranch && part.kind === "step");
    if (logs) this.lines.push(`before ${part.id}${round}`);
    const { kind, point = "" } = this.interruption ?? {};
    // The point is `before NAME`, or `in NAME page N` in a cursor's loop.
    if (kind === "wait" && point.split(" ")[1] === part.id + round) this.wait();
    const value = this.valueOf(part, round);
    // A loop that is stopped after its only save resumes behind the wait that follows that save.
    const skipsWait = kind === "stop" && part.pages === 1 && point === `after ${part.id}${round} 1`;
    if (isWait(part) && !skipsWait) this.wait();
    if (logs) this.lines.push(`after ${part.id}${round}`);
    return value;
  }

  private wait(): void {
    this.unsent = [];
    this.waitCount += 1;
  }

  /** A wait begins when the run is idle, so it follows every message of the other branches. */
  private ofBranch(part: Part, round: string, siblings: { afterWait?: string[] }): unknown {
    const { waitCount } = this;
    const value = this.settled(() => this.of(part, round, true));
    if (this.waitCount > waitCount) siblings.afterWait = [...this.unsent];
    else if (siblings.afterWait) this.unsent = [...siblings.afterWait];
    return value;
  }

  private valueOf(part: Part, round: string): unknown {
    const name = part.id + round;
    const inner = (one: Part) => this.of(one, round, isParallel(part));
    switch (part.kind) {
      case "step":
        if (part.ending === "declines") throw new Declined([name]);
        if (part.hasInnerStep) this.steps[`${name} inner`] = 1;
        if (part.send !== null) this.messages.push(name);
        return this.steps[name] = [name, part.send !== null];
      case "send":
        this.unsent.push(name);
        this.messages.push(name);
        return [name];
      case "cursor":
        for (let page = 0; page < part.pages; page += 1) {
          this.lines.push(`${name} page ${page}`);
          if (part.send !== null) this.messages.push(`${name} page ${page}`);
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
        if (this.outcome.reactions?.includes("left a thread")) this.steps[name] = 1;
        return [name];
      case "loop": {
        const ofRound = (_, at) => this.of(part.parts[0], `${round}.${at}`);
        return [name, ...Array.from({ length: part.times }, ofRound)];
      }
      case "try":
      case "compensate":
      case "finally": {
        const value = this.settled(() => inner(part.parts[0]));
        const hasFailed = value instanceof Declined;
        if (hasFailed) this.store(value);
        if (!hasFailed && part.kind !== "finally") return [name, value];
        const recovery = inner(part.parts[1]);
        if (hasFailed && part.kind !== "try") throw value;
        return [name, hasFailed ? recovery : value];
      }
      case "all":
      case "group":
      case "later":
      case "settled": {
        const siblings = {};
        const values = part.parts.map((one) => this.ofBranch(one, round, siblings));
        const failures = values.filter((value) => value instanceof Declined);
        if (failures.length > 0 && part.kind !== "settled") {
          throw new Declined(failures.flatMap(({ steps }) => steps));
        }
        for (const failure of failures) this.store(failure);
        return [name, ...values.map((value) => value instanceof Declined ? "declined" : value)];
      }
      case "race":
      case "any":
        return this.ofRace(part, round);
      default:
        return [name, ...partsOf(part).map(inner)];
    }
  }

  private settled(evaluate: () => unknown): unknown {
    try {
      return evaluate();
    } catch (thrown) {
      if (thrown instanceof Declined) return thrown;
      throw thrown;
    }
  }

  /** A job may die of one failure before its record has the others that it has compensated for. */
  private store({ steps }: Declined): void {
    const stored = steps.filter((step) => this.outcome.steps[step] === FAILED);
    const isPartial = this.outcome.state === "dead" && stored.length > 0;
    for (const step of isPartial ? stored : steps) {
      this.steps[step] = FAILED;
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
    return [name, this.of(won, round, true)];
  }
}

/** Returns what an uninterrupted job of a program does, given the winners of its races. */
export function expectationOf(program: Program, winners: Outcome["winners"]) {
  const expectation = new Expectation(program, { winners, steps: {} } as Outcome);
  const result = expectation.ofProgram();
  const steps = Object.keys(expectation.steps).filter((one) =>
    Array.isArray(expectation.steps[one])
  );
  return { dies: result instanceof Declined, result, steps, messages: expectation.messages };
}

function problemOfRefusal({ body }: Program, { state, error, reactions }: Outcome): string | null {
  const { call } = partsOf(body).at(-1) as Part & { kind: "refused" };
  if (state !== "dead" || !REFUSALS[call].test(error!)) return `${call} ends ${state}: ${error}`;
  const forbidden = ["second_wait", "bad_duration"].includes(call) ? "caught" : "refunded";
  return reactions.includes(forbidden) ? `after ${call}, the handler has ${forbidden}` : null;
}

/**
 * Returns the ids of the parts in a parallel branch that has failed outside its steps. The stored
 * steps of other branches may hide their lines, because no replay shows which branch has logged.
 */
function partsOfFailedBranch(body: Part, interruption: Interruption | null): string[] {
  if (interruption === null || interruption.kind === "wait") return [];
  const [, failed] = /^before (p\d+)/.exec(interruption.point) ?? [];
  const parts = flattened(body);
  const at = parts.findIndex(({ id }) => id === failed);
  // The losers of a race run beside everything that follows it.
  if (at >= 0 && parts.slice(0, at).some(isRace)) return parts.slice(at).map(({ id }) => id);
  return parts.filter(isParallel).flatMap(partsOf)
    .map((branch) => flattened(branch).map(({ id }) => id))
    .find((ids) => ids.includes(failed)) ?? [];
}

/** No line is lost. Waits repeat none, unless the handler does other work again too. */
function problemOfLines(
  { body }: Program,
  interruption: Interruption | null,
  lines: string[],
  expected: string[],
): string | null {
  const lost = expected.find((line) =>
    !lines.includes(line) &&
    !partsOfFailedBranch(body, interruption).includes(/p\d+/.exec(line)![0])
  );
  if (lost !== undefined) return `it has lost the line "${lost}"`;
  const mayRepeat = (interruption?.kind ?? "wait") !== "wait" ||
    flattened(body).some((part) =>
      isParallel(part) || part.ending === "declines" ||
      ["cursor", "try", "timeout"].includes(part.kind)
    );
  return mayRepeat || lines.length === expected.length ? null : `it has repeated some of ${lines}`;
}

/** Returns what is wrong with the tries of the steps, or with the errors that it has caught. */
function problemOfFailures(
  { body }: Program,
  interruption: Interruption | null,
  { reactions, declines = {}, caught = {}, hasCancelledStep }: Outcome,
): string | null {
  if (reactions.includes("saw")) return "a catch block has run before the step's retry";
  if (reactions.includes("overtook")) return "a step has run after its compensation";
  if (reactions.includes("compensated")) return "a step that has succeeded is compensated";
  const isStopped = interruption?.kind === "stop";
  for (const [name, errors] of Object.entries(caught)) {
    const step = flattened(body).find(({ id }) => id === name.split(".")[0]);
    const tries = step.isPermanent ? 1 : (step.retries ?? RETRIES) + 1;
    const hasTooMany = declines[name] > tries && !isStopped &&
      (tries === 1 || !flattened(body).some(isParallel));
    if (hasTooMany || (declines[name] < tries && interruption === null)) {
      return `step ${name} was tried ${declines[name]} times instead of ${tries}`;
    }
    const [error, other] = errors;
    if (other !== undefined && !isStopped) return `step ${name} throws ${error} and ${other}`;
    if (!error.startsWith(step.isPermanent ? "PermanentError " : "Error ")) {
      return `it has ${error}`;
    }
    const wasCutOff = isStopped && interruption.point === `in ${name}`;
    // A retry that leaves a hanging step behind counts as an interruption too.
    const mayBeCutOff = isStopped || hasCancelledStep ||
      flattened(body).some(({ ending }) => ending === "hangs");
    if (errors.at(-1).endsWith("true") ? !mayBeCutOff : wasCutOff) {
      return `step ${name} has the wrong mayHaveSucceeded`;
    }
  }
  return null;
}

/** Returns how much of a program can be checked, given its mistakes. */
export function checksOf(mistakes: readonly Mistake[]): "all" | "uninterrupted" | "none" {
  if (mistakes.some((one) => one !== "refused")) return "none";
  return mistakes.includes("refused") ? "uninterrupted" : "all";
}

/** Returns what is wrong with an outcome, or null. */
export function problemOf(
  program: Program,
  mistakes: readonly Mistake[],
  interruption: Interruption | null,
  outcome: Outcome,
): string | null {
  if (outcome.unhandled?.length) return `a rejection is unhandled: ${outcome.unhandled[0]}`;
  if (mistakes.includes("refused")) return problemOfRefusal(program, outcome);
  const { state, error, winners, repeated, reactions, delays } = outcome;
  const kind = interruption?.kind;
  if (kind === "rollback") {
    if (reactions.includes("written")) return "the job goes on without its failed step";
    return state === "held" ? null : `the job is ${state} without its failed step`;
  }
  if (state === "held") return `an unchanged handler is held: ${error}`;
  if (state === "cancelled") return reactions.includes("started") ? "a step starts too late" : null;
  const failure = problemOfFailures(program, interruption, outcome);
  if (failure !== null) return failure;
  // A handler that throws before it has gone on from a failure makes its job dead.
  const hasUnstored = Object.keys(outcome.caught ?? {}).some((name) => !(name in outcome.steps));
  if (state === "dead" && error === interruption?.point && hasUnstored) {
    return error.startsWith("in ") && !error.includes(" page ") ? `it dies ${error}` : null;
  }
  if (reactions.includes("rejected")) {
    return state === "dead" && error === "for good" ? null : "a PermanentError is hidden";
  }
  // The loser of a race may end after its job, or its exception may be ignored.
  // A run may give the step up, and a sibling's retry prevails over a release.
  const hasRivals = Object.keys(outcome.declines ?? {}).length > 0 &&
    flattened(program.body).some(isParallel);
  const mustDelay = (kind === "retry" || kind === "release") && !hasRivals &&
    Object.keys(winners).length === 0;
  if (mustDelay && `${delays}` !== `${kind} ${CHOSEN_DELAY_MS}`) return `it reports [${delays}]`;
  const expectation = new Expectation(program, outcome, interruption);
  const result = expectation.ofProgram();
  const dies = result instanceof Declined;
  if (dies ? state !== "dead" || error !== "declined" : state !== "done") {
    return `the job is ${state}${error === null ? "" : `: ${error}`}`;
  }
  const changed = Object.entries(winners).find(([, { length }]) => length > 1);
  if (changed) return `race ${changed[0]} was won by ${changed[1].join(" and by ")}`;
  if (repeated.length > 0 && kind !== "stop") return `step ${repeated} ran twice`;
  const { [INSERTED_WAIT]: _, [FAILURES_CURSOR]: _cursor, [SENT_CURSOR]: _sent, ...steps } =
    outcome.steps;
  const isUnsent = (one: string) => dies && expectation.unsent.includes(one);
  const pairs = {
    result: [outcome.result, dies ? null : result],
    steps: [steps, expectation.steps],
    messages: [
      outcome.messages.toSorted(),
      expectation.messages.filter((one) => !isUnsent(one)).toSorted(),
    ],
  };
  for (const [what, pair] of Object.entries(pairs)) {
    const [actual, expected] = pair.map((value) => JSON.stringify(value));
    const isEqual = actual === expected || equal(pair[0], pair[1]);
    if (!isEqual) return `it has the ${what} ${actual} instead of ${expected}`;
  }
  if (!program.hasLogs) return null;
  return problemOfLines(program, interruption, outcome.lines, expectation.lines);
}
