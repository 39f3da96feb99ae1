/**
 * PURE. This module finds the window of a violation, which is a minimal set of operations that
 * cannot be ordered.
 *
 * The history (the record of clients' operations) is relaxed gradually, in three ways that never
 * rule out a valid order:
 * - A read is omitted.
 * - A change (an operation that modifies the state) may take effect at any time after its
 *   invocation, or never.
 * - The operations that end before the window begins are dropped, and the search may instead start
 *   from any state that some order of them can produce.
 *
 * The window consists of the operations that cannot be relaxed without making the history
 * linearizable, so each of them is needed for the contradiction.
 *
 * Changes are relaxed instead of deleted, because deleting a write would make every read of its
 * value a contradiction.
 */

import type { MemoryMeter } from "./memory_meter.ts";
import { OutOfMemory } from "./memory_meter.ts";
import { Search, type TimedStep } from "./search.ts";
import type { Operation } from "./history.ts";
import type { StateSpace, Step, Steps } from "./state_space.ts";

const SLICE_STEPS = 4_096;
/** The step limit for all searches for one window together. */
const MAX_STEPS = 500_000;

export interface Window {
  /** The steps of the window, in the order of invocation. */
  readonly steps: readonly Step[];
  /**
   * Whether the window is minimal. If the budget ran out first, the window cannot be ordered but
   * may be larger than necessary.
   */
  readonly isSmallest: boolean;
}

/**
 * Returns the window of a history for which a search over `space` found no order. `blocked` is the
 * operation whose response no order can explain. A step is an operation as the search applies it.
 * The plain steps are searched first, because their effects do not depend on responses outside the
 * window. The narrowed steps, whose effects are restricted by all responses, are searched only if
 * the first search takes too long.
 */
export function smallestWindow(
  { plain, narrowed }: Steps,
  space: StateSpace,
  blocked: Operation,
  meter: MemoryMeter,
  isOutOfTime: () => boolean,
): Window {
  const reachable = Array.from({ length: space.size }, (_, state) => state);
  const findAmong = (steps: readonly Step[]) =>
    new WindowFinder(steps, reachable, space, blocked, meter, isOutOfTime).find();
  const window = findAmong(plain);
  if (window.isSmallest || plain === narrowed) return window;
  const { steps } = findAmong(narrowed);
  return steps.length < window.steps.length ? { steps, isSmallest: false } : window;
}

class WindowFinder {
  private readonly all: readonly TimedStep[];
  /** The history up to the response that no order can explain. */
  private readonly prefix: readonly TimedStep[];
  private stepsLeft = MAX_STEPS;
  private isExhausted = false;

  constructor(
    steps: readonly Step[],
    /** Every state that any subset of the operations can produce, in any order. */
    private readonly reachable: readonly number[],
    private readonly space: StateSpace,
    private readonly blocked: Operation,
    private readonly meter: MemoryMeter,
    private readonly isOutOfTime: () => boolean,
  ) {
    this.all = steps.map((step) => {
      const { calledAt, returnedAt } = step.operation;
      return { step, from: calledAt, until: returnedAt };
    });
    const end = blocked.returnedAt!;
    this.prefix = this.all.filter(({ from }) => from < end).map((timedSteps) =>
      timedSteps.until !== null && timedSteps.until > end
        ? { ...timedSteps, until: null }
        : timedSteps
    );
  }

  find(): Window {
    const { timedSteps, starts } = this.latestCut();
    const reduced = this.reduce(timedSteps, starts);
    const steps = reduced.filter(({ until }) => until !== null).map(({ step }) => step);
    return { steps, isSmallest: !this.isExhausted };
  }

  /**
   * Finds the latest starting point such that the following operations cannot be ordered from any
   * state.
   */
  private latestCut(): { timedSteps: readonly TimedStep[]; starts: readonly number[] } {
    const startPositions = this.prefix.filter(({ from, until }) =>
      until !== null && from <= this.blocked.calledAt
    ).map(({ from }) => from).reverse();
    for (let at = 0; at < startPositions.length; at = Math.max(at + 1, Math.floor(at * 1.5))) {
      const timedSteps = this.cutAt(startPositions[at]);
      if (this.isImpossible(timedSteps, this.reachable)) {
        return { timedSteps, starts: this.reachable };
      }
      if (this.isExhausted) break;
    }
    // The prefix alone may be linearizable, because the search that found the contradiction may
    // have used later responses to restrict the steps.
    const isPrefixEnough = !this.isExhausted && this.isImpossible(this.prefix, [0]);
    return { timedSteps: isPrefixEnough ? this.prefix : this.all, starts: [0] };
  }

  private cutAt(begin: number): TimedStep[] {
    return this.prefix.filter(({ until }) => until === null || until > begin).map((timedSteps) =>
      timedSteps.from < begin ? { ...timedSteps, until: null } : timedSteps
    );
  }

  /** Relaxes as many steps as possible, in groups of decreasing size. */
  private reduce(
    timedSteps: readonly TimedStep[],
    starts: readonly number[],
  ): readonly TimedStep[] {
    let reduced = timedSteps;
    const needed = timedSteps.filter(({ until }) => until !== null);
    let size = needed.length;
    while (size >= 1) {
      for (let at = 0; at < needed.length; at += size) {
        if (this.isExhausted) return reduced;
        const group = new Set(needed.slice(at, at + size).map(({ step }) => step));
        const relaxed = reduced.map((one) => group.has(one.step) ? { ...one, until: null } : one);
        if (this.isImpossible(relaxed, starts)) reduced = relaxed;
      }
      size = size === 1 ? 0 : Math.ceil(size / 2);
    }
    return reduced;
  }

  private isImpossible(timedSteps: readonly TimedStep[], starts: readonly number[]): boolean {
    let search: Search | null = null;
    try {
      search = new Search(timedSteps, this.space, this.meter, starts);
      while (this.stepsLeft > 0 && !this.isOutOfTime()) {
        this.stepsLeft -= SLICE_STEPS;
        const verdict = search.advance(SLICE_STEPS);
        if (verdict !== "running") return verdict === "impossible";
      }
    } catch (thrown) {
      if (!(thrown instanceof OutOfMemory)) throw thrown;
    } finally {
      search?.release();
    }
    this.isExhausted = true;
    return false;
  }
}
