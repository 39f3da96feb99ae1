/**
 * This module runs clients' queries against the state machine, within limits on memory and time.
 */

import { type Clock, yieldToEventLoop } from "../../base/time/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import { KeyedMutex } from "../../base/async/keyed_mutex.ts";
import type { Packable } from "../../base/encoding/msgpack.ts";
import { TURN_BYTES, TurnBudget } from "../../base/load/turn_budget.ts";
import type { StateMachine } from "../multiraft/state_machine.ts";
import type { Outcome } from "./turn_batches.ts";

/** The approximate memory overhead of one value. */
const VALUE_BYTES = 100;

/** Queries that arrived together. */
export interface QueryBatch {
  readonly queries: readonly Uint8Array[];
  readonly machine: Pick<StateMachine, "query">;
  /** The monotonic time after which no more of the queries are run. */
  readonly endMs: number;
}

interface Batch extends QueryBatch {
  readonly outcomes: Outcome[];
  responseBytes: number;
}

/**
 * Runs batches of queries. A query is only a few bytes, but its response may be a megabyte or take
 * milliseconds, and one frame can hold 65,000 queries. All batches of a node therefore share one
 * time budget and one memory budget.
 */
export class QueryRunner {
  /** The queue of unfinished batches. Each gets one time slice and then moves to the end. */
  private readonly queue = new KeyedMutex<"queries">(Infinity);
  private readonly budget: TurnBudget;
  /** The memory held by the responses of unfinished batches. */
  private responseBytes = 0;

  constructor(private readonly clock: Clock) {
    this.budget = new TurnBudget(clock);
  }

  /**
   * Returns the outcomes in the order of the queries. A query for whose response there is no memory
   * gets `overloaded`. Rejects with `unavailable` after `endMs`.
   */
  async run(request: QueryBatch): Promise<readonly Outcome[]> {
    const batch: Batch = { ...request, outcomes: [], responseBytes: 0 };
    try {
      if (this.queue.size === 0 && !this.budget.isExhausted) this.runSlice(batch);
      while (batch.outcomes.length < request.queries.length) {
        await this.queue.run("queries", async () => {
          while (this.budget.isExhausted) await yieldToEventLoop(this.clock);
          if (this.clock.monotonicMs() >= request.endMs) throw timeoutError();
          this.runSlice(batch);
        });
      }
      return batch.outcomes;
    } finally {
      this.responseBytes -= batch.responseBytes;
    }
  }

  /** Runs queries until the time slice ends, and at least one. */
  private runSlice(batch: Batch): void {
    const { queries, outcomes, machine } = batch;
    let nowMs = this.clock.monotonicMs();
    do {
      const isFull = this.responseBytes >= TURN_BYTES;
      const outcome = isFull ? NO_MEMORY : machine.query(queries[outcomes.length]);
      outcomes.push(outcome);
      const bytes = outcome instanceof TrilogError ? 0 : estimatedBytesOf(outcome);
      batch.responseBytes += bytes;
      this.responseBytes += bytes;
      const beforeMs = nowMs;
      nowMs = this.clock.monotonicMs();
      this.budget.charge(bytes, nowMs - beforeMs);
    } while (outcomes.length < queries.length && !this.budget.isExhausted);
  }
}

/**
 * This error is shared, because thousands of queries may get it and creating an error costs as much
 * as a response.
 */
const NO_MEMORY = new TrilogError(
  "overloaded",
  "Cannot run query: the responses to other queries use all the memory available for " +
    "responses",
);

function timeoutError(): TrilogError {
  const reason = "its deadline passed while it waited for other queries";
  return new TrilogError("unavailable", `Cannot run query: ${reason}`);
}

/** Estimates the memory that a response takes, in bytes. */
export function estimatedBytesOf(value: Packable): number {
  if (value === null || typeof value !== "object") {
    return typeof value === "string" ? VALUE_BYTES + value.length : VALUE_BYTES;
  }
  if (value instanceof Uint8Array) return VALUE_BYTES + value.length;
  const parts = Array.isArray(value) ? value : Object.values(value);
  let bytes = VALUE_BYTES;
  for (let at = 0; at < parts.length; at += 1) bytes += estimatedBytesOf(parts[at]);
  return bytes;
}
