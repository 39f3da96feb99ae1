/** This module ends a long poll when its caller leaves or loses its login or its permission. */

import { toTrilogError, type TrilogError } from "../../base/errors.ts";

export interface WaitingRequest {
  /** Aborts when the caller stops waiting. */
  readonly signal: AbortSignal;
  /** Equals `signal.aborted`, but saves the creation of the signal. */
  readonly isAborted?: boolean | undefined;
}

export interface PollSignalOptions {
  readonly request: WaitingRequest;
  /** Throws unless the caller may go on waiting. */
  readonly authorize: () => void;
  readonly onRevoked?: (() => void) | undefined;
}

/**
 * An entry in the set of open polls. V8 keeps the former tables of a busy set until a full collection,
 * so an entry is emptied when it leaves. Otherwise every request would reach the old generation.
 */
export interface OpenPoll {
  poll: PollSignal | null;
}

/** Get one from `Access.watch`, and close it when the wait has ended. */
export class PollSignal implements WaitingRequest {
  /** The refusal that has ended the wait, or null. */
  revocation: TrilogError | null = null;
  private controller: AbortController | null = null;
  private readonly entry: OpenPoll = { poll: this };
  private readonly abort = () => this.controller?.abort();

  /** The signal is a member of `open` until it is closed. */
  constructor(private readonly options: PollSignalOptions, private readonly open: Set<OpenPoll>) {
    open.add(this.entry);
    this.check();
  }

  get isAborted(): boolean {
    const { request } = this.options;
    return this.revocation !== null || (request.isAborted ?? request.signal.aborted);
  }

  /** It is created lazily, because the frequent requests of workers need only {@link isAborted}. */
  get signal(): AbortSignal {
    if (this.controller === null) {
      this.controller = new AbortController();
      if (this.isAborted) this.abort();
      else this.options.request.signal.addEventListener("abort", this.abort);
    }
    return this.controller.signal;
  }

  check(): void {
    try {
      this.options.authorize();
    } catch (thrown) {
      this.revocation = toTrilogError(thrown);
      this.leave();
      this.abort();
      this.options.onRevoked?.();
    }
  }

  close(): void {
    this.leave();
    if (this.controller !== null) {
      this.options.request.signal.removeEventListener("abort", this.abort);
    }
  }

  private leave(): void {
    this.open.delete(this.entry);
    this.entry.poll = null;
  }
}
