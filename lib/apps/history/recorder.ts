/**
 * This module records a history, which lists the requests that clients send to a running system and
 * the responses that they receive. The linearizability checker treats the order of these events as
 * real-time order. `invoke` must therefore be recorded before the request is sent, and the outcome
 * after the response has arrived.
 */

import type { Clock } from "../../base/time/clock.ts";
import { jsonText } from "../../base/encoding/json.ts";
import { toTrilogError } from "../../base/errors.ts";
import type { HistoryEvent } from "./history_event.ts";
import type { Value } from "./values.ts";

/** A client's request. */
export interface Invocation {
  /** The name or number of the client, which must not have another operation in flight. */
  readonly process: string | number;
  readonly f: string;
  readonly key?: string;
  readonly value?: Value;
}

/**
 * An operation in flight. Call exactly one of its methods, or none if the client never gets a
 * response.
 */
export interface OpenOperation {
  /** Records that the operation took effect, with this result. */
  ok(value?: Value): void;
  /**
   * Records that the operation had no effect and never will. Omit `error` if the reason is that a
   * compare-and-set found a different value.
   */
  fail(error?: string): void;
  /** Records that the outcome is unknown. */
  info(error?: string): void;
}

/**
 * Records operations as events. Each event is passed at once to `add`, which adds the timestamp.
 */
export class Recorder {
  constructor(private readonly add: (event: Omit<HistoryEvent, "timeMs">) => void) {}

  invoke({ process, f, key, value }: Invocation): OpenOperation {
    const operation = { process: String(process), f, key: key ?? null };
    const emit = (type: HistoryEvent["type"], value: Value, error: string | null) =>
      this.add({ ...operation, type, value, error });
    emit("invoke", value ?? null, null);
    return {
      ok: (result = null) => emit("ok", result, null),
      fail: (error) => emit("fail", null, error ?? null),
      info: (error) => emit("info", null, error ?? null),
    };
  }

  /**
   * Records a whole operation. The result of `run` is recorded as `ok`. An error is recorded as
   * `fail` or `info`, depending on its code, and is rethrown.
   */
  async record<T extends Value>(invocation: Invocation, run: () => Promise<T>): Promise<T> {
    const operation = this.invoke(invocation);
    let result: T;
    try {
      result = await run();
    } catch (thrown) {
      const error = toTrilogError(thrown);
      if (error.outcomeUnknown) operation.info(error.code);
      else operation.fail(error.code);
      throw thrown;
    }
    operation.ok(result);
    return result;
  }
}

/** A recorder that keeps the history in memory, for all clients of one process. */
export class HistoryRecorder extends Recorder {
  private readonly recorded: HistoryEvent[] = [];

  constructor(clock: Pick<Clock, "monotonicMs">) {
    super((event) => this.recorded.push({ ...event, timeMs: clock.monotonicMs() }));
  }

  get events(): readonly HistoryEvent[] {
    return this.recorded;
  }

  /** Returns the history as newline-terminated JSON lines, the format that `trilog check` reads. */
  jsonLines(): string {
    return this.recorded.map((event) => `${jsonLine(event)}\n`).join("");
  }
}

/**
 * Formats an event as `{"process","type","f","key","value","time","error"}`. A null key, time or
 * error is omitted.
 */
export function jsonLine({ process, type, f, key, value, timeMs, error }: HistoryEvent): string {
  return jsonText({
    process,
    type,
    f,
    ...(key === null ? {} : { key }),
    value,
    ...(timeMs === null ? {} : { time: timeMs }),
    ...(error === null ? {} : { error }),
  });
}
