/**
 * PURE. This module defines the events of a history, which is a record of the requests that clients
 * sent and the responses that they received. A request and its response together form an operation.
 */

import type { Value } from "./values.ts";

/** An event in which a client sends a request or receives a response. */
export interface HistoryEvent {
  /** The client. Each client performs one operation at a time. */
  readonly process: string;
  /**
   * `invoke` starts an operation. `ok` means that it took effect. `fail` means that it did not and
   * never will. `info` means that the outcome is unknown, so it may take effect at any later time,
   * or never.
   */
  readonly type: "invoke" | "ok" | "fail" | "info";
  /** The name of the operation, such as `read`. Each model defines its own operations. */
  readonly f: string;
  /** The object that the operation applies to, or null if there is only one object. */
  readonly key: string | null;
  /** The argument of an `invoke` event, or the result of an `ok` event. */
  readonly value: Value;
  /** Milliseconds since an arbitrary start, or null. */
  readonly timeMs: number | null;
  /** The reason for a `fail` or `info` event, or null. */
  readonly error: string | null;
}

/** An invocation together with its outcome. */
export interface Operation {
  /** The operation's number, counted from 0 in order of invocation. */
  readonly number: number;
  readonly process: string;
  readonly f: string;
  readonly key: string | null;
  readonly input: Value;
  /** The outcome is also `unknown` if no response ever arrived. */
  readonly outcome: "ok" | "fail" | "unknown";
  /** The result if the outcome is `ok`, and otherwise null. */
  readonly output: Value;
  readonly error: string | null;
  /** The index of the invocation among all events, counted from 0. */
  readonly calledAt: number;
  /**
   * The index of the response. It is null if the outcome is unknown, because the operation need
   * never take effect.
   */
  readonly returnedAt: number | null;
  readonly calledMs: number | null;
  readonly returnedMs: number | null;
}
