/** Answers to the questions of clients, as far as there is memory and time for them. */

import { type Clock, giveWay } from "../../base/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import { KeyedMutex } from "../../base/keyed_mutex.ts";
import type { Packable } from "../../base/msgpack.ts";
import { TURN_BYTES, TurnBudget } from "../../base/turn_budget.ts";
import type { StateMachine } from "../multiraft/state_machine.ts";
import type { Outcome } from "./turn_batches.ts";

/** About what a value takes beside its content. */
const VALUE_BYTES = 100;

/** Questions that came together. */
export interface Asked {
  readonly questions: readonly Uint8Array[];
  readonly machine: Pick<StateMachine, "query">;
  /** Monotonic time after which no more of them are answered. */
  readonly endMs: number;
}

interface Batch extends Asked {
  readonly outcomes: Outcome[];
  heldBytes: number;
}

/**
 * A question is a few bytes. Its answer may be a megabyte or take milliseconds, and one frame holds
 * 65,000 questions. So all batches of a node share its time, and the memory for their answers.
 */
export class Answering {
  /** Batches that were not answered at once: each gets a stretch, and goes to the end then. */
  private readonly line = new KeyedMutex<"questions">(Infinity);
  private readonly budget: TurnBudget;
  /** What the answers of unfinished batches take. */
  private heldBytes = 0;

  constructor(private readonly clock: Clock) {
    this.budget = new TurnBudget(clock);
  }

  /**
   * The outcomes, in the order of the questions. Each one for which there is no memory is
   * `overloaded`. Rejects with `unavailable` after `endMs`.
   */
  async answer(asked: Asked): Promise<readonly Outcome[]> {
    const batch: Batch = { ...asked, outcomes: [], heldBytes: 0 };
    try {
      if (this.line.size === 0 && !this.budget.isSpent) this.answerSome(batch);
      while (batch.outcomes.length < asked.questions.length) {
        await this.line.run("questions", async () => {
          while (this.budget.isSpent) await giveWay(this.clock);
          if (this.clock.monotonicMs() >= asked.endMs) throw noTime();
          this.answerSome(batch);
        });
      }
      return batch.outcomes;
    } finally {
      this.heldBytes -= batch.heldBytes;
    }
  }

  /** Answers at least one more question. */
  private answerSome(batch: Batch): void {
    const { questions, outcomes, machine } = batch;
    let nowMs = this.clock.monotonicMs();
    do {
      const isFull = this.heldBytes >= TURN_BYTES;
      const outcome = isFull ? NO_MEMORY : machine.query(questions[outcomes.length]);
      outcomes.push(outcome);
      const bytes = outcome instanceof TrilogError ? 0 : weightOf(outcome);
      batch.heldBytes += bytes;
      this.heldBytes += bytes;
      const beforeMs = nowMs;
      nowMs = this.clock.monotonicMs();
      this.budget.take(bytes, nowMs - beforeMs);
    } while (outcomes.length < questions.length && !this.budget.isSpent);
  }
}

/** Made once: thousands of questions may get it, and each error costs as much as an answer. */
const NO_MEMORY = new TrilogError(
  "overloaded",
  "Cannot answer question: the answers to others take all the memory for them",
);

function noTime(): TrilogError {
  const state = "the answers to others take all the time for them";
  return new TrilogError("unavailable", `Cannot answer question: ${state}`);
}

/** About what an answer takes in memory. */
export function weightOf(value: Packable): number {
  if (value === null || typeof value !== "object") {
    return typeof value === "string" ? VALUE_BYTES + value.length : VALUE_BYTES;
  }
  if (value instanceof Uint8Array) return VALUE_BYTES + value.length;
  const parts = Array.isArray(value) ? value : Object.values(value);
  let bytes = VALUE_BYTES;
  for (let at = 0; at < parts.length; at += 1) bytes += weightOf(parts[at]);
  return bytes;
}
