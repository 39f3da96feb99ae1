/**
 * PURE. This module records the last error from each server, to explain why no server could handle
 * a request. The last socket error alone would name only one address and give no reason.
 */

import { sentenceOf, TrilogError } from "../errors.ts";
import { listed } from "../text/listed.ts";
import type { Sentence } from "../text/sentence.ts";
import { rejectionOf } from "../tls_rejection.ts";

interface Failure {
  /** The name and address of the server, for display. */
  readonly label: string;
  readonly error: TrilogError;
}

/** A call's deadline has passed before its connection was established, so it was never sent. */
export class HandshakeTimeoutError extends TrilogError {
  constructor(address: string) {
    super("unavailable", `Cannot reach ${address}: it did not answer in time`);
  }
}

export class ServerFailures {
  private readonly byAddress = new Map<string, Failure>();
  /** The servers whose latest attempt timed out, and whose earlier failure was kept. */
  private readonly timedOut = new Set<string>();

  /**
   * Records an error. After a single timeout, a failure that says more is kept, because the last
   * attempt of a request is usually cut short by the request's own deadline.
   */
  record(address: string, name: string | undefined, error: TrilogError): void {
    const previous = this.byAddress.get(address)?.error;
    if (previous !== undefined && saysMore(previous, error) && !this.timedOut.has(address)) {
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
    const { unanswered } = this;
    return unanswered.length === 0 ? null : listed(unanswered.map(({ label }) => label).sort());
  }

  /** The number of servers that did not respond. */
  get unresponsiveCount(): number {
    return this.unanswered.length;
  }

  private get unanswered(): Failure[] {
    return [...this.byAddress.values()].filter(({ error }) => !error.answered);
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

  /** The refusal of a closed cluster, which explains more than the silence of other servers. */
  get closedClusterError(): TrilogError | undefined {
    return this.byAddress.values().find(({ error }) => error.subcode === "cluster_closed")?.error;
  }

  private get lastRefusal(): TrilogError | undefined {
    return [...this.byAddress.values()].findLast(({ error }) => error.answered)?.error;
  }

  /**
   * The reason for the most recent failure to get a response, or null if every server responded. A
   * rejected certificate comes first, because it usually concerns all servers and does not pass.
   */
  get reason(): Sentence | null {
    const { unanswered } = this;
    const last = unanswered.findLast(({ error }) => rejectionOf(error) !== null) ??
      unanswered.at(-1);
    return last === undefined ? null : errorReason(last.error);
  }
}

/**
 * Whether `latest` is a timeout that `previous` explains better. A call that was sent shows that an
 * earlier failure to connect is over, whereas a handshake that was cut short shows nothing.
 */
function saysMore(previous: TrilogError, latest: TrilogError): boolean {
  if (latest instanceof HandshakeTimeoutError) return true;
  return previous.answered && latest.code === "deadline_exceeded" && !latest.answered;
}

/** Returns `Cannot <action> <thing>`, with which an error message begins. */
export function errorAction(error: TrilogError): Sentence {
  return sentenceOf(error).slice(0, error.message.indexOf(": "));
}

/** Returns the part of an error message that follows `Cannot <action> <thing>: `. */
export function errorReason(error: TrilogError): Sentence {
  return sentenceOf(error).slice(error.message.indexOf(": ") + 2);
}
