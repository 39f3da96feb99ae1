/**
 * PURE. This module searches for an order of clients' operations that proves them linearizable. A
 * step is one operation as the search applies it. The search is depth first, as in Wing and Gong
 * ("Testing and Verifying Concurrent Objects", 1993), and memoises the visited configurations, as
 * in Lowe ("Testing for Linearizability", 2017). An operation may be linearized next if it was
 * invoked before every operation that is not yet linearized returned.
 *
 * A configuration is the set of linearized operations together with the resulting state. The set is
 * stored compactly. The "first outstanding return" is the earliest return of an operation that is
 * not yet linearized. Every operation that returned before it is in the set, and no operation that
 * was invoked after it is. Only the remaining operations need a bit, and operations that never
 * overlap share one.
 *
 * Three rules prune orders that cannot change the result:
 * - A read-only step that can be linearized next is linearized immediately, because it cannot
 *   affect later steps.
 * - A step with an unknown outcome is not taken if it would change nothing, because it may equally
 *   never happen.
 * - Equivalent steps with unknown outcomes are taken in the order of their invocation.
 */

import { KeyTable } from "./key_table.ts";
import type { MemoryMeter } from "./memory_meter.ts";
import { IMPOSSIBLE, type StateSpace, type Step } from "./state_space.ts";

/** A step together with the interval in which it must take effect. */
export interface TimedStep {
  readonly step: Step;
  /** The event position before which the step cannot take effect. */
  readonly from: number;
  /**
   * The event position by which the step must have taken effect. It is null for an optional step,
   * which may take effect at any later time or never.
   */
  readonly until: number | null;
}

const END = -1;
const BYTES_PER_STEP = 64;

export class Search {
  private readonly steps: readonly TimedStep[];
  /** The number of required steps, which come first in `steps`. */
  private readonly requiredCount: number;
  /** The required steps in the order of their returns. */
  private readonly returns: Int32Array;
  private readonly fromAt: Float64Array;
  /** For each optional step, the preceding equivalent step, or END. */
  private readonly previousEquivalent: Int32Array;
  /** For each step, its bit in a configuration. */
  private readonly bitOf: Int32Array;

  /**
   * The links of the steps that are not yet linearized. Required and optional steps form two lists,
   * each sorted by `from`.
   */
  private readonly next: Int32Array;
  private readonly previous: Int32Array;
  private readonly requiredHead: number;
  private readonly optionalHead: number;

  /**
   * The linearized steps in order. The following arrays hold the values to restore when a step is
   * undone.
   */
  private readonly order: Int32Array;
  private readonly statesBefore: Int32Array;
  private readonly returnsBefore: Int32Array;
  private readonly isForced: Uint8Array;
  private depth = 0;

  /**
   * The length of the prefix of `returns` that is linearized. A step may be linearized next only if
   * it was invoked before the first return after this prefix.
   */
  private returnedCount = 0;
  private state = 0;
  /** The step that is tried next in this configuration. */
  private candidate = END;
  private nextStart = 0;

  private readonly visited: KeyTable;
  /**
   * The current configuration, which consists of `returnedCount`, the state, and the bits of the
   * linearized steps.
   */
  private readonly configuration: Int32Array;
  private readonly reservedBytes: number;

  private furthestReturned = -1;
  private longest: number[] = [];
  private longestState = 0;
  private stepsTaken = 0;
  private verdict: "running" | "ordered" | "impossible" = "running";

  /** Creates a search for an order that begins in one of the states `starts`. */
  constructor(
    timedSteps: readonly TimedStep[],
    private readonly space: StateSpace,
    private readonly meter: MemoryMeter,
    private readonly starts: readonly number[] = [0],
  ) {
    const byFrom = timedSteps.toSorted((left, right) => left.from - right.from);
    const required = byFrom.filter(({ until }) => until !== null);
    const optional = byFrom.filter(({ step, until }) => until === null && !step.action.readOnly);
    this.steps = [...required, ...optional];
    this.requiredCount = required.length;
    const count = this.steps.length;
    this.reservedBytes = count * BYTES_PER_STEP;
    meter.reserve(this.reservedBytes);
    this.returns = Int32Array.from(required.keys()).sort((left, right) =>
      required[left].until! - required[right].until!
    );
    this.fromAt = Float64Array.from(this.steps, ({ from }) => from);
    this.previousEquivalent = this.linkEqualSteps();
    const { bits, bitOf } = this.assignBits();
    this.bitOf = bitOf;
    this.requiredHead = count;
    this.optionalHead = count + 1;
    this.next = new Int32Array(count + 2);
    this.previous = new Int32Array(count + 2);
    this.linkLists();
    this.order = new Int32Array(count);
    this.statesBefore = new Int32Array(count);
    this.returnsBefore = new Int32Array(count);
    this.isForced = new Uint8Array(count);
    this.configuration = new Int32Array(2 + Math.ceil(bits / 32));
    this.visited = new KeyTable(this.configuration.length, meter);
  }

  /** The number of distinct configurations that were visited. */
  get configurations(): number {
    return this.visited.size;
  }

  /** The step whose response no order can explain. It is valid after the result `impossible`. */
  get blocked(): Step {
    return this.steps[this.returns[this.furthestReturned]].step;
  }

  /** The order that got furthest. It is complete if the result is `ordered`. */
  get longestOrder(): readonly Step[] {
    return this.longest.map((at) => this.steps[at].step);
  }

  /** The number of the state that {@link longestOrder} leads to. */
  get stateReached(): number {
    return this.longestState;
  }

  /**
   * Continues the search for at most `limit` iterations, each of which tries a step or backtracks.
   * May throw `OutOfMemory`.
   */
  advance(limit: number): "running" | "ordered" | "impossible" {
    const end = this.stepsTaken + limit;
    while (this.verdict === "running" && this.stepsTaken < end) {
      this.stepsTaken += 1;
      if (this.candidate === END) this.backtrack();
      else this.tryCandidate();
    }
    return this.verdict;
  }

  /** Releases the memory and keeps only the results. */
  release(): void {
    this.visited.release();
    this.meter.release(this.reservedBytes);
  }

  private tryCandidate(): void {
    const at = this.candidate;
    const next = this.stateAfter(at);
    if (next === IMPOSSIBLE || !this.linearize(at, next, false)) {
      this.candidate = this.candidateAfter(at);
    } else this.enter();
  }

  /** Enters a new configuration, and immediately linearizes as many read-only steps as possible. */
  private enter(): void {
    while (this.returnedCount < this.requiredCount) {
      const readOnlyStep = this.nextReadOnlyStep();
      if (readOnlyStep === END) {
        this.candidate = this.candidateAfter(this.requiredHead);
        return;
      }
      if (!this.linearize(readOnlyStep, this.state, true)) {
        this.candidate = END;
        return;
      }
    }
    this.recordLongest();
    this.verdict = "ordered";
  }

  /**
   * Backtracks from a dead end to the latest choice that has an alternative, or to the next start
   * state.
   */
  private backtrack(): void {
    this.recordLongest();
    while (this.depth > 0) {
      const at = this.undo();
      if (this.isForced[this.depth] === 1) continue;
      this.candidate = this.candidateAfter(at);
      return;
    }
    if (this.nextStart === this.starts.length) {
      this.verdict = "impossible";
      return;
    }
    this.state = this.starts[this.nextStart];
    this.nextStart += 1;
    this.enter();
  }

  private nextReadOnlyStep(): number {
    const firstOutstandingReturn = this.firstOutstandingReturn();
    for (let at = this.next[this.requiredHead]; at !== END; at = this.next[at]) {
      if (this.fromAt[at] >= firstOutstandingReturn) return END;
      const { step } = this.steps[at];
      if (step.action.readOnly && this.space.after(this.state, step) !== IMPOSSIBLE) return at;
    }
    return END;
  }

  /** Returns the step to try after `at`. Required steps are tried before optional ones. */
  private candidateAfter(at: number): number {
    const firstOutstandingReturn = this.firstOutstandingReturn();
    let following = this.next[at];
    if (following !== END && this.fromAt[following] < firstOutstandingReturn) return following;
    if (this.isOptional(at)) return END;
    following = this.next[this.optionalHead];
    return following !== END && this.fromAt[following] < firstOutstandingReturn ? following : END;
  }

  private isOptional(at: number): boolean {
    return at === this.optionalHead || (at >= this.requiredCount && at !== this.requiredHead);
  }

  /**
   * Returns the position of the first outstanding return. The next step must have been invoked
   * before it.
   */
  private firstOutstandingReturn(): number {
    return this.steps[this.returns[this.returnedCount]].until!;
  }

  private stateAfter(at: number): number {
    const next = this.space.after(this.state, this.steps[at].step);
    if (at < this.requiredCount) return next;
    const before = this.previousEquivalent[at];
    const isOutOfOrder = before !== END && !this.hasBit(before);
    return isOutOfOrder || next === this.state ? IMPOSSIBLE : next;
  }

  /**
   * Linearizes a step and returns true, unless that leads to a configuration that was already
   * visited.
   */
  private linearize(at: number, nextState: number, forced: boolean): boolean {
    const { depth } = this;
    this.order[depth] = at;
    this.statesBefore[depth] = this.state;
    this.returnsBefore[depth] = this.returnedCount;
    this.isForced[depth] = forced ? 1 : 0;
    this.depth += 1;
    this.state = nextState;
    this.next[this.previous[at]] = this.next[at];
    if (this.next[at] !== END) this.previous[this.next[at]] = this.previous[at];
    this.flipBit(at);
    this.passReturns();
    this.configuration[0] = this.returnedCount;
    this.configuration[1] = this.state;
    const visitedCount = this.visited.size;
    if (this.visited.numberOf(this.configuration) === visitedCount) return true;
    this.undo();
    return false;
  }

  private undo(): number {
    this.depth -= 1;
    const at = this.order[this.depth];
    const returnsBefore = this.returnsBefore[this.depth];
    while (this.returnedCount > returnsBefore) {
      this.returnedCount -= 1;
      this.flipBit(this.returns[this.returnedCount]);
    }
    this.flipBit(at);
    this.state = this.statesBefore[this.depth];
    this.next[this.previous[at]] = at;
    if (this.next[at] !== END) this.previous[this.next[at]] = at;
    return at;
  }

  /** Advances past the returns of linearized steps and frees their bits. */
  private passReturns(): void {
    while (this.returnedCount < this.requiredCount) {
      const at = this.returns[this.returnedCount];
      if (!this.hasBit(at)) return;
      this.flipBit(at);
      this.returnedCount += 1;
    }
  }

  private hasBit(at: number): boolean {
    const bit = this.bitOf[at];
    return (this.configuration[2 + (bit >>> 5)] & (1 << (bit & 31))) !== 0;
  }

  private flipBit(at: number): void {
    const bit = this.bitOf[at];
    this.configuration[2 + (bit >>> 5)] ^= 1 << (bit & 31);
  }

  private recordLongest(): void {
    const isFurther = this.returnedCount > this.furthestReturned ||
      (this.returnedCount === this.furthestReturned && this.depth > this.longest.length);
    if (!isFurther) return;
    this.furthestReturned = this.returnedCount;
    this.longest = [...this.order.subarray(0, this.depth)];
    this.longestState = this.state;
  }

  private linkEqualSteps(): Int32Array {
    const previousEquivalent = new Int32Array(this.steps.length).fill(END);
    const latest = new Map<number, number>();
    for (let at = this.requiredCount; at < this.steps.length; at += 1) {
      const { kind } = this.steps[at].step;
      previousEquivalent[at] = latest.get(kind) ?? END;
      latest.set(kind, at);
    }
    return previousEquivalent;
  }

  /**
   * Assigns a bit to each step. Steps that do not overlap in time share a bit, and optional steps
   * keep theirs to the end.
   */
  private assignBits(): { bits: number; bitOf: Int32Array } {
    const bitOf = new Int32Array(this.steps.length);
    const free: number[] = [];
    let bits = 0;
    let returnedCount = 0;
    const byFrom = [...this.fromAt.keys()].sort((left, right) =>
      this.fromAt[left] - this.fromAt[right]
    );
    for (const at of byFrom) {
      while (returnedCount < this.requiredCount) {
        const earlier = this.returns[returnedCount];
        if (this.steps[earlier].until! >= this.fromAt[at]) break;
        free.push(bitOf[earlier]);
        returnedCount += 1;
      }
      bitOf[at] = free.pop() ?? bits++;
    }
    return { bits, bitOf };
  }

  private linkLists(): void {
    const link = (head: number, first: number, end: number) => {
      let before = head;
      for (let at = first; at < end; at += 1) {
        this.next[before] = at;
        this.previous[at] = before;
        before = at;
      }
      this.next[before] = END;
    };
    link(this.requiredHead, 0, this.requiredCount);
    link(this.optionalHead, this.requiredCount, this.steps.length);
  }
}
