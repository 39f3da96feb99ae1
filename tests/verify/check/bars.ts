/**
 * This module builds test histories from bars. A bar is one operation, drawn as an interval on a
 * timeline.
 */

import type { HistoryEvent } from "../../../lib/apps/history/history_event.ts";
import { type Operation, operationsOf } from "../../../lib/verify/check/history.ts";
import type { Value } from "../../../lib/apps/history/values.ts";

export interface Bar {
  /** The client. If it is omitted, the operation gets its own client. */
  readonly process?: string;
  readonly f: string;
  readonly key?: string;
  readonly input?: Value;
  readonly output?: Value;
  /**
   * The times of the invocation and the response, each unique in the history. Without the second
   * time, the operation never gets a response.
   */
  readonly at: readonly [number, number] | readonly [number];
  /** The error with which the operation failed, or true if it failed without an error. */
  readonly fails?: string | true;
}

export type At = Bar["at"];

export const read = (output: Value, at: At): Bar => ({ f: "read", output, at });
export const write = (input: Value, at: At): Bar => ({ f: "write", input, at });

export function append(input: Value, output: Value, at: At): Bar {
  return { f: "append", input, output, at };
}

export function readAt(input: number, output: Value, at: At): Bar {
  return { f: "read", input, output, at };
}

export function deposit(key: string, input: Value, at: At): Bar {
  return { f: "deposit", key, input, at };
}

export function balance(key: string, output: Value, at: At): Bar {
  return { f: "balance", key, output, at };
}

export function eventsOf(bars: readonly Bar[]): HistoryEvent[] {
  const events: HistoryEvent[] = [];
  for (const [number, bar] of bars.entries()) {
    const { f, input = null, output = null, fails } = bar;
    const process = bar.process ?? `client ${number}`;
    const common = { process, f, key: bar.key ?? null };
    const [calledMs, returnedMs] = bar.at;
    events.push({ ...common, type: "invoke", value: input, timeMs: calledMs, error: null });
    if (returnedMs === undefined) continue;
    const ending = fails === undefined
      ? { type: "ok" as const, value: output, error: null }
      : { type: "fail" as const, value: null, error: fails === true ? null : fails };
    events.push({ ...common, ...ending, timeMs: returnedMs });
  }
  return events.sort((left, right) => left.timeMs! - right.timeMs!);
}

export function historyOf(bars: readonly Bar[]): Operation[] {
  return operationsOf(eventsOf(bars));
}
