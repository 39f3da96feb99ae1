/**
 * This module generates handlers as plain data. `interpreter.ts` and python/tests/generated run
 * them, and `judge.ts` knows what they must do.
 */

import { Prng } from "../../../../lib/base/prng.ts";

/** A `limiter` runs a task in the context of an earlier one, and a `pool` without any. */
type Detour = "limiter" | "pool" | null;

export const REFUSED_CALLS = [
  "second_wait",
  "reused_name",
  "wait_in_step",
  "bad_duration",
  "unclear_send",
] as const;

/** Besides failures, stops and waits, each program meets one of these. `judge.ts` describes them. */
export const TROUBLES = ["cancel", "retry", "release", "permanent"] as const;

/** A `timer` is a race with one that never fires. */
const WRAPPERS = ["async", "then", "all", "timer"] as const;

export interface StepFields {
  kind: "step";
  ms: number;
  /** The object whose `send` the function calls. */
  send: "step" | "job" | null;
  detour: Detour;
  ending: "returns" | "declines" | "hangs";
  /** Whether it declines with a `PermanentError`, which its handler catches. */
  isPermanent?: boolean;
  /** The option of a step that declines. */
  retries?: number;
  /** Whether it runs in parallel with a step that declines, so that one compensation covers both. */
  isDoomed?: boolean;
  /** What hides it from the `Promise.all` around it. In Python, each is another `gather`. */
  wrapper?: typeof WRAPPERS[number];
  hasInnerStep: boolean;
  /** The wait whose signal the function sends. */
  answers: string | null;
  /** The loop that the function runs, which is how a job with a version uses a cursor. */
  cursor?: Part;
}

type Fields =
  | StepFields
  | { kind: "send"; detour: Detour }
  /** With `rests`, a sleep follows each save, and the woken job never calls it again. */
  | { kind: "cursor"; pages: number; ms: number; send: "save" | "job" | null; rests: boolean }
  | { kind: "sleep" | "deadline"; ms: number }
  /** The signal comes from a step, or after the job is suspended, or never. `other` is late too. */
  | { kind: "signal"; source: "step" | "late" | "other" | "never" }
  | { kind: "children"; count: number }
  /** What a release has left of a step or a wait that it has removed. */
  | { kind: "waived" }
  /** A step that hangs, in a race with a timer. It is the last thing that its handler does. */
  | { kind: "timeout" }
  /** A step that a timer beats, after which the handler would compensate for it. */
  | { kind: "beaten"; parts: Part[] }
  /** A call that the library must refuse, inside a `try` whose `catch` would make a refund. */
  | { kind: "refused"; call: typeof REFUSED_CALLS[number] }
  | { kind: "loop"; times: number; parts: Part[] }
  /**
   * Python runs `group` in a `TaskGroup`. A step that is named after the winner follows a `race` and
   * an `any`. A `try` has a body and a recovery.
   * `later` starts all its steps, and then awaits one after the other.
   */
  | {
    kind: "sequence" | "all" | "group" | "race" | "any" | "try" | "later";
    parts: Part[];
  }
  /**
   * `compensate` is a `try` that throws the error again, and `finally` has
   * a body and a step. `settled` runs steps in parallel, and catches the failure of each.
   */
  | { kind: "compensate" | "finally" | "settled"; parts: Part[] };

/** The name of a part is its id, followed by the number of the round in each enclosing loop. */
export type Part = Fields & {
  id: string;
  /** Whether a wait before this part would be no mistake. */
  mayWait?: boolean;
  /** Whether it is in the body of a `finally`, which an error outside steps would rightly run early. */
  isGuarded?: boolean;
};

export interface Program {
  readonly seed: number;
  readonly body: Part;
  /** How long another job holds the limiter whenever a run begins. */
  readonly busyMs: number;
  /** Whether Python runs it as a blocking handler with threads, instead of with asyncio. */
  readonly usesThreads: boolean;
  /** Whether it logs a line before and after each of its simple parts. */
  readonly hasLogs: boolean;
  readonly trouble: typeof TROUBLES[number];
}

const WAITS = ["sleep", "deadline", "signal", "children"];
/** It is longer than the time for which a run waits for the loser of a race. */
const LONG_STEP_MS = 8_000;
/** The probability that the author of a handler overlooks a rule of the manual, where one applies. */
const CARELESS = 0.04;

export function partsOf(part: Part): Part[] {
  return "parts" in part ? part.parts : [];
}

export function flattened(part: Part): Part[] {
  return [part, ...partsOf(part).flatMap(flattened)];
}

export function isWait(part: Part): boolean {
  return WAITS.includes(part.kind) || part.kind === "cursor" && part.rests;
}

export function isRace({ kind }: Part): boolean {
  return kind === "race" || kind === "any";
}

export function isParallel(part: Part): boolean {
  return isRace(part) || ["all", "group", "later", "settled", "beaten"].includes(part.kind);
}

interface Place {
  readonly depth: number;
  readonly mayWait: boolean;
  readonly isParallel: boolean;
  readonly isInRace: boolean;
}

class Author {
  private count = 0;
  private hasRace = false;

  constructor(private readonly random: Prng) {}

  program(): Part {
    const { random } = this;
    const top = { depth: 0, mayWait: true, isParallel: false, isInRace: false };
    const parts = this.several(random.pick([1, 2, 2]), top);
    if (random.chance(0.03)) {
      parts.push(this.part({ kind: "refused", call: random.pick(REFUSED_CALLS) }));
    } else if (random.chance(0.05)) parts.push(this.part({ kind: "timeout" }));
    else if (random.chance(0.1)) parts.push(this.failing({ ...top, depth: 1 }));
    else if (random.chance(0.3)) parts.push(this.wait());
    return this.part({ kind: "sequence", parts });
  }

  private part(fields: Fields): Part {
    return { id: `p${this.count += 1}`, ...fields };
  }

  private several(length: number, place: Place): Part[] {
    return Array.from({ length }, () => this.any(place));
  }

  private any(place: Place): Part {
    const { random } = this;
    if (random.chance([0.6, 0.2, 0.1][place.depth] ?? 0)) return this.compound(place);
    if (place.isInRace) {
      return random.chance(CARELESS / 4) ? this.briefStep(place) : this.step(place);
    }
    const choice = random.pick(["step", "step", "step", "send", "cursor", "wait", "wait"]);
    if (choice === "wait" && place.mayWait) return this.wait();
    if (choice === "send") return this.part({ kind: "send", detour: this.detourOfJobSend(place) });
    if (choice !== "cursor") return this.step(place);
    const send = random.chance(3 * CARELESS) ? "job" : "save";
    return this.part({
      kind: "cursor",
      pages: random.between(1, 2),
      ms: random.pick([0, 30]),
      send,
      rests: place.mayWait && random.chance(0.4),
    });
  }

  private compound(outer: Place): Part {
    const { random } = this;
    const place = { ...outer, depth: outer.depth + 1 };
    if (!place.isInRace && random.chance(0.45)) return this.handling(place);
    const kind = random.pick(
      place.isInRace ? ["sequence", "sequence", "all", "race"] as const : [
        "sequence",
        "loop",
        "all",
        "group",
        "race",
        "race",
        "any",
        "try",
        "ask",
        "batch",
        "later",
      ] as const,
    );
    switch (kind) {
      case "sequence":
        return this.part({ kind, parts: this.several(2, place) });
      case "loop":
        // The losers of a race in one round still run in the next.
        return this.part({ kind, times: 2, parts: [this.any({ ...place, isParallel: true })] });
      case "all":
      case "group": {
        const [length, waiter] = [random.pick([2, 2, 3]), random.below(2)];
        const placeOf = (at) => ({
          ...place,
          isParallel: true,
          mayWait: place.mayWait && at === waiter,
        });
        return this.part({ kind, parts: Array.from({ length }, (_, at) => this.any(placeOf(at))) });
      }
      case "race":
      case "any":
        return this.race(kind, { ...place, mayWait: false, isParallel: true, isInRace: true });
      case "later": {
        const parts = [1, 2].map(() => this.step({ ...place, isParallel: true }));
        return this.part({ kind, parts });
      }
      case "try":
        return this.handling(place);
      case "ask":
        return place.mayWait ? this.ask({ ...place, isParallel: true }) : this.step(place);
      case "batch": {
        if (outer.isParallel && !random.chance(5 * CARELESS)) return this.step(place);
        const parts = [1, 2].map(() => this.briefStep({ ...place, isParallel: true }));
        return this.part({ kind: "all", parts });
      }
    }
  }

  /** A part that deals with failed steps, and then returns. */
  private handling(place: Place): Part {
    const { random } = this;
    const kind = random.pick(["try", "try", "try", "try", "finally", "settled", "beaten"] as const);
    if (kind === "beaten") {
      const step = this.step({ ...place, isParallel: true }, { ms: 50, detour: null });
      return this.part({ kind, parts: [step] });
    }
    if (kind === "finally") return this.part({ kind, parts: [this.any(place), this.step(place)] });
    if (kind === "try") {
      const body = random.chance(0.8) ? this.failing(place) : this.any(place);
      return this.part({ kind, parts: [body, this.recovery(place)] });
    }
    const inner = { ...place, isParallel: true };
    const parts = [1, 2, 3].map(() => random.chance(0.5) ? this.fails(inner) : this.step(inner));
    return this.part({ kind, parts });
  }

  /** It begins with a call, which is how a run sees that its handler goes on. */
  private recovery(place: Place): Part {
    const { random } = this;
    const first = place.mayWait && random.chance(0.2) ? this.wait() : this.step(place);
    const rest = this.several(random.below(2), { ...place, depth: place.depth + 1 });
    return this.part({ kind: "sequence", parts: [first, ...rest] });
  }

  /** A part that throws a `StepError`. */
  private failing(outer: Place): Part {
    const { random } = this;
    const place = { ...outer, depth: outer.depth + 1 };
    if (place.depth > 3 || random.chance(0.3)) return this.fails(place);
    const kind = random.pick(["sequence", "compensate", "finally", "all", "all", "later"] as const);
    switch (kind) {
      case "sequence":
        return this.part({ kind, parts: [this.any(place), this.failing(place)] });
      case "compensate":
        return this.part({ kind, parts: [this.failing(place), this.recovery(place)] });
      case "finally":
        return this.part({ kind, parts: [this.failing(place), this.step(place)] });
      default:
        return this.part({ kind, parts: this.doomed({ ...place, isParallel: true }, kind) });
    }
  }

  /**
   * Parallel branches, of which at least one is a step that declines. Those of `later` are single
   * steps, because its handler would drop an error of their own code, which no library can see.
   */
  private doomed(place: Place, kind: "all" | "later"): Part[] {
    const { random } = this;
    const step = () => this.step(place, { hasInnerStep: false });
    const sibling = () =>
      random.chance(0.25) && kind === "all"
        ? this.part({ kind: "sequence", parts: [step(), step()] })
        : step();
    const parts = [this.fails(place), sibling(), ...random.chance(0.3) ? [this.fails(place)] : []];
    for (const part of parts.flatMap(flattened)) {
      if (part.kind !== "step") continue;
      part.isDoomed = true;
      if (random.chance(0.6)) part.wrapper = random.pick(WRAPPERS);
    }
    return random.shuffled(parts);
  }

  private fails(place: Place): Part {
    const step = this.declined(place, this.random.chance(0.4));
    return Object.assign(step, this.random.pick([{}, { retries: 0 }, { retries: 1 }]));
  }

  private race(kind: "race" | "any", place: Place): Part {
    const { random } = this;
    this.hasRace = true;
    const parts = this.several(2, place);
    const hasOnlySteps = parts.every((part) => part.kind === "step");
    if (kind === "any" && random.chance(0.5)) parts.push(this.declined(place));
    if (kind === "race" && hasOnlySteps && random.chance(0.4)) {
      parts[1] = this.step(place, { ending: "hangs", detour: null, send: null });
    }
    return this.part({ kind, parts: random.shuffled(parts) });
  }

  /** A wait for a signal, beside the steps that ask for it. */
  private ask(place: Place): Part {
    const wait = this.part({ kind: "signal", source: "step" });
    const steps = [this.step(place), this.step(place, { answers: wait.id })];
    const parts = this.random.shuffled([this.part({ kind: "sequence", parts: steps }), wait]);
    return this.part({ kind: this.random.pick(["all", "group"] as const), parts });
  }

  private wait(): Part {
    const { random } = this;
    const kind = random.pick(["sleep", "deadline", "signal", "children"] as const);
    if (kind === "signal") return this.part({ kind, source: random.pick(["late", "never"]) });
    if (kind === "children") return this.part({ kind, count: random.below(3) });
    return this.part({ kind, ms: random.pick([100, 60_000]) });
  }

  private briefStep(place: Place): Part {
    return this.step(place, { detour: null, ms: this.random.pick([0, 10]) });
  }

  private declined(place: Place, isPermanent = false): Part {
    return this.step(place, {
      ending: "declines",
      isPermanent,
      hasInnerStep: false,
      ms: this.random.pick([0, 5]),
    });
  }

  private step(place: Place, fixed: Partial<StepFields> = {}): Part {
    const { random } = this;
    const send = random.pick([null, "job", "step"] as const);
    const detour = send === "job" ? this.detourOfJobSend(place) : this.detour();
    const isLong = detour === null && !place.isInRace && random.chance(0.1);
    const ms = isLong ? LONG_STEP_MS : random.pick([0, 0, 1, 10, 50]);
    const hasInnerStep = random.chance(0.05) && fixed.ending === undefined;
    const fields = { ms, send, detour, hasInnerStep, ending: "returns", answers: null } as const;
    return this.part({ kind: "step", ...fields, ...fixed });
  }

  private detour(): Detour {
    return this.random.pick([null, null, "limiter", "pool"] as const);
  }

  private detourOfJobSend({ isParallel }: Place): Detour {
    const isAllowed = !isParallel && !this.hasRace || this.random.chance(CARELESS);
    return isAllowed ? this.detour() : null;
  }
}

function markPlacesForWaits(part: Part, mayWait: boolean): void {
  // A wait does not defer a failure, so the steps behind it would never run.
  part.mayWait = mayWait && !part.isDoomed;
  const excludesWaits = (other: Part) => flattened(other).some(isWait);
  for (const inner of partsOf(part)) {
    const beside = isParallel(part) ? partsOf(part).filter((other) => other !== inner) : [];
    const isFree = !isRace(part) && part.kind !== "beaten" &&
      !beside.some(excludesWaits);
    markPlacesForWaits(inner, mayWait && isFree);
  }
}

/** With threads, each branch is the task of a pool, in which `job.send` outside steps is a mistake. */
export function suitsThreads(body: Part): boolean {
  return !flattened(body).filter(isParallel).flatMap(flattened)
    .some((part) => part.kind === "send" || part.kind === "cursor" && part.send === "job");
}

export function generateProgram(seed: number): Program {
  const random = new Prng(seed);
  const body = new Author(random).program();
  markPlacesForWaits(body, true);
  const parts = flattened(body);
  for (const guarded of parts.filter(({ kind }) => kind === "finally")) {
    for (const part of flattened(partsOf(guarded)[0])) part.isGuarded = true;
  }
  const hasLimiter = parts.some((part) => part.detour === "limiter");
  const usesThreads = random.chance(0.2) && suitsThreads(body);
  const busyMs = hasLimiter ? random.pick([0, 20]) : 0;
  // A race may rightly ignore an error.
  const hasSiblings = parts.some(isParallel) &&
    !parts.some(isRace);
  const trouble = random.pick(TROUBLES.filter((one) => one !== "permanent" || hasSiblings));
  return { seed, body, busyMs, usesThreads, hasLogs: true, trouble };
}
