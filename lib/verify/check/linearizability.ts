/**
 * PURE. This module checks whether a history (a record of clients' operations) is linearizable.
 * That is the case if the operations can be ordered so that each takes effect between its
 * invocation and its response, and every response is correct. See Herlihy and Wing,
 * "Linearizability: A Correctness Condition for Concurrent Objects" (1990). A history is
 * linearizable if and only if the history of each object is, so each object (a "part") is searched
 * separately.
 *
 * The searches take turns. In each turn (a "slice"), one search runs for a limited number of steps,
 * so that an intractable object does not hide a violation in another. The first violation ends all
 * searches. Without a time budget, the same history always produces the same report.
 */

import type { Operation } from "./history.ts";
import { MemoryMeter, OutOfMemory } from "./memory_meter.ts";
import type { Model } from "./models/model.ts";
import { type ModelName, modelNamed } from "./models/models.ts";
import { Search } from "./search.ts";
import { StateSpace, type Step, type Steps, stepsOf } from "./state_space.ts";
import { smallestWindow } from "./window.ts";

const MIB = 1024 * 1024;
const DEFAULT_MEMORY_BYTES = 512 * MIB;

/**
 * The number of steps in the first slice. It is small, so that simple violations are found
 * immediately.
 */
const FIRST_SLICE_STEPS = 256;
const MAX_SLICE_STEPS = 16_384;

export interface CheckOptions {
  /** The memory limit for all searches together. The default is 512 MiB. */
  readonly memoryBytes?: number;
  /** The step limit for all searches together. By default there is no limit. */
  readonly maxSteps?: number;
  /** Called repeatedly. The check ends when it returns true. */
  readonly isOutOfTime?: () => boolean;
}

export type Verdict = "linearizable" | "not_linearizable" | "unknown";

/** The result for one object. */
export interface PartReport {
  /** The key of the object, or "" if the history has only one object. */
  readonly name: string;
  readonly verdict: Verdict;
  /** All operations on the object, in the order of invocation. */
  readonly operations: readonly Operation[];
  /** The longest order that was found. It is complete if the object is linearizable. */
  readonly order: readonly Operation[];
  /** A human-readable description of the state that `order` leads to. */
  readonly stateAfter: string;
}

export interface Violation {
  readonly part: PartReport;
  /** The operation whose response no order can explain. */
  readonly blocked: Operation;
  /**
   * The window, which is the set of operations that cannot be ordered, in the order of invocation.
   */
  readonly window: readonly Operation[];
  /** Whether each operation of the window is needed for the contradiction. */
  readonly isSmallest: boolean;
}

export interface CheckReport {
  readonly model: ModelName;
  readonly verdict: Verdict;
  /** The number of operations in the history. */
  readonly operations: number;
  /** The results for the objects, in the order of their first operations. */
  readonly parts: readonly PartReport[];
  readonly violation: Violation | null;
  /** The budget that ran out, if the verdict is `unknown`. */
  readonly exhausted: "time" | "steps" | "memory" | null;
  readonly configurations: number;
  /** The peak memory use of the searches, by their own accounting. */
  readonly peakMemoryBytes: number;
}

/** Checks a history. Throws `malformed` for an operation that the model does not support. */
export function checkHistory(
  operations: readonly Operation[],
  modelName: ModelName,
  options: CheckOptions = {},
): CheckReport {
  const slices = checkInSlices(operations, modelName, options);
  for (;;) {
    const { done, value } = slices.next();
    if (done) return value;
  }
}

/**
 * Checks a history like {@link checkHistory}, but yields after each slice so that the caller can do
 * other work.
 */
export function checkInSlices(
  operations: readonly Operation[],
  modelName: ModelName,
  options: CheckOptions = {},
): Generator<void, CheckReport, void> {
  return new Check(operations, modelName, options).run();
}

class Check {
  private readonly meter: MemoryMeter;
  private readonly parts: Part[];
  private stepsLeft: number;
  private exhausted: CheckReport["exhausted"] = null;

  constructor(
    private readonly operations: readonly Operation[],
    private readonly modelName: ModelName,
    private readonly options: CheckOptions,
  ) {
    this.meter = new MemoryMeter(options.memoryBytes ?? DEFAULT_MEMORY_BYTES);
    this.stepsLeft = options.maxSteps ?? Infinity;
    const model = modelNamed(modelName);
    const byName = Map.groupBy(operations, (operation) => model.partOf(operation));
    this.parts = [...byName].map(([name, partOperations]) =>
      new Part(name, partOperations, model, this.meter)
    );
  }

  *run(): Generator<void, CheckReport, void> {
    let pendingParts = this.parts;
    for (
      let sliceSteps = FIRST_SLICE_STEPS;
      pendingParts.length > 0;
      sliceSteps = Math.min(sliceSteps * 2, MAX_SLICE_STEPS)
    ) {
      const undecided: Part[] = [];
      for (const part of pendingParts) {
        if (this.isBudgetExhausted()) return this.report(null);
        const steps = Math.min(sliceSteps, this.stepsLeft);
        this.stepsLeft -= steps;
        const outcome = part.advance(steps);
        if (outcome === "impossible") return this.report(this.violationOf(part));
        if (outcome === "running") undecided.push(part);
        if (outcome === "out_of_memory") this.exhausted = "memory";
        yield;
      }
      pendingParts = undecided;
    }
    return this.report(null);
  }

  private isBudgetExhausted(): boolean {
    if (this.options.isOutOfTime?.()) this.exhausted = "time";
    else if (this.stepsLeft <= 0) this.exhausted = "steps";
    else return false;
    return true;
  }

  private violationOf(part: Part): Violation {
    for (const other of this.parts) if (other !== part) other.release();
    const isOutOfTime = () => this.options.isOutOfTime?.() ?? false;
    const { blocked, window, isSmallest } = part.violation(isOutOfTime);
    return { part: part.report(), blocked, window, isSmallest };
  }

  private report(violation: Violation | null): CheckReport {
    const parts = this.parts.map((part) => part.report());
    const isProven = parts.every(({ verdict }) => verdict === "linearizable");
    const verdict = violation !== null ? "not_linearizable" : isProven ? "linearizable" : "unknown";
    let configurations = 0;
    for (const part of this.parts) configurations += part.configurations;
    return {
      model: this.modelName,
      verdict,
      operations: this.operations.length,
      parts,
      violation,
      exhausted: verdict === "unknown" ? this.exhausted : null,
      configurations,
      peakMemoryBytes: this.meter.peakBytes,
    };
  }
}

/** One object and its search. The search is created when the object gets its first slice. */
class Part {
  private readonly steps: Steps;
  private verdict: Verdict = "unknown";
  private space: StateSpace | null = null;
  private search: Search | null = null;
  private order: readonly Step[] = [];
  private stateAfter: string;

  constructor(
    private readonly name: string,
    private readonly operations: readonly Operation[],
    private readonly model: Model<unknown>,
    private readonly meter: MemoryMeter,
  ) {
    this.steps = stepsOf(model, operations);
    this.stateAfter = model.describe(model.initial);
  }

  get configurations(): number {
    return this.search?.configurations ?? 0;
  }

  advance(steps: number): "running" | "ordered" | "impossible" | "out_of_memory" {
    try {
      const outcome = this.ensureSearch().advance(steps);
      if (outcome === "ordered") this.verdict = "linearizable";
      if (outcome === "impossible") this.verdict = "not_linearizable";
      if (outcome === "ordered") this.release();
      return outcome;
    } catch (thrown) {
      if (!(thrown instanceof OutOfMemory)) throw thrown;
      this.release();
      return "out_of_memory";
    }
  }

  violation(isOutOfTime: () => boolean): Omit<Violation, "part"> {
    const blocked = this.search!.blocked.operation;
    const space = this.space!;
    this.saveOrder();
    this.search!.release();
    const window = smallestWindow(this.steps, space, blocked, this.meter, isOutOfTime);
    return {
      blocked,
      window: window.steps.map(({ operation }) => operation),
      isSmallest: window.isSmallest,
    };
  }

  report(): PartReport {
    this.saveOrder();
    const { name, verdict, operations, stateAfter } = this;
    return {
      name,
      verdict,
      operations,
      order: this.order.map((step) => step.operation),
      stateAfter,
    };
  }

  /** Releases the memory of the search and keeps its results. */
  release(): void {
    this.saveOrder();
    this.search?.release();
    this.space?.release();
    this.space = null;
  }

  private ensureSearch(): Search {
    this.space ??= new StateSpace(this.model, this.meter);
    this.search ??= new Search(
      this.steps.narrowed.map((step) => {
        const { calledAt, returnedAt } = step.operation;
        return { step, from: calledAt, until: returnedAt };
      }),
      this.space,
      this.meter,
    );
    return this.search;
  }

  private saveOrder(): void {
    if (this.search === null || this.space === null) return;
    this.order = this.search.longestOrder;
    this.stateAfter = this.space.describe(this.search.stateReached);
  }
}
