/**
 * PURE. This module records the last error from each server, to explain why no server could handle
 * a request. The last socket error alone would name only one address and give no reason.
 */

import { sentenceOf, type TrilogError } from "../errors.ts";
import { listed } from "../text/listed.ts";
import type { Sentence } from "../text/sentence.ts";

interface Failure {
  /** The name and address of the server, for display. */
  readonly label: string;
  readonly error: TrilogError;
}

export class ServerFailures {
  private readonly byAddress = new Map<string, Failure>();
  /** The servers that responded earlier but whose latest attempt timed out. */
  private readonly timedOut = new Set<string>();

  /**
   * Records an error. After a single timeout, the server's previous response is kept, because the
   * last attempt of a request is usually cut short by the request's own deadline.
   */
  record(
    address: string,
    name: string | undefined,
    error: TrilogError,
    isPastDeadline = false,
  ): void {
    // A call that times out during its handshake fails with `unavailable`.
    const isTimeout = (error.code === "deadline_exceeded" || isPastDeadline) && !error.answered;
    if (isTimeout && this.byAddress.get(address)?.error.answered && !this.timedOut.has(address)) {
      this.timedOut.add(address);
      return;
    }
    this.timedOut.delete(address);
    this.byAddress.delete(address);
    const label = name === undefined ? address : `${name} (${address})`;
    this.byAddress.set(address, { label, error });
  }

  clear(): void {
    this.byAddress.clear();
    this.timedOut.clear();
  }

  /** The servers that did not respond, such as `m1 (127.0.0.1:9001) and m2 (127.0.0.1:9002)`. */
  get unresponsive(): string | null {
    const unresponsive = [...this.byAddress.values()].filter(({ error }) => !error.answered);
    return unresponsive.length === 0 ? null : listed(unresponsive.map(({ label }) => label).sort());
  }

  /** The number of servers that did not respond. */
  get unresponsiveCount(): number {
    return [...this.byAddress.values()].filter(({ error }) => !error.answered).length;
  }

  /** Whether more than half of the servers that were tried have responded. */
  get haveMostResponded(): boolean {
    return 2 * this.unresponsiveCount < this.byAddress.size;
  }

  /**
   * The most recent error that a server returned, without its `Cannot <action> <thing>: ` prefix,
   * or null if no server responded.
   */
  get lastResponse(): Sentence | null {
    const error = this.lastRefusal;
    return error === undefined ? null : errorReason(error);
  }

  /** Whether {@link lastResponse} already names the servers that a quorum lacks. */
  get namesMissingVoters(): boolean {
    return this.lastRefusal?.subcode === "missing_quorum";
  }

  private get lastRefusal(): TrilogError | undefined {
    return [...this.byAddress.values()].findLast(({ error }) => error.answered)?.error;
  }

  /**
   * The reason for the most recent failure to get a response, or null if every server responded.
   */
  get reason(): Sentence | null {
    const last = [...this.byAddress.values()].findLast(({ error }) => !error.answered);
    return last === undefined ? null : errorReason(last.error);
  }
}

/** Returns `Cannot <action> <thing>`, with which an error message begins. */
export function errorAction(error: TrilogError): Sentence {
  return sentenceOf(error).slice(0, error.message.indexOf(": "));
}

/** Returns the part of an error message that follows `Cannot <action> <thing>: `. */
export function errorReason(error: TrilogError): Sentence {
  return sentenceOf(error).slice(error.message.indexOf(": ") + 2);
}
