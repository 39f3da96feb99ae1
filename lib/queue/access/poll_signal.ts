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

/** Get one from `Access.watch`, and close it when the wait has ended. */
export class PollSignal implements WaitingRequest {
  /** The refusal that has ended the wait, or null. */
  revocation: TrilogError | null = null;
  private controller: AbortController | null = null;
  private readonly abort = () => this.controller?.abort();

  /** The signal is a member of `open` until it is closed. */
  constructor(private readonly options: PollSignalOptions, private readonly open: Set<PollSignal>) {
    open.add(this);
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
      this.open.delete(this);
      this.abort();
      this.options.onRevoked?.();
    }
  }

  close(): void {
    this.open.delete(this);
    if (this.controller !== null) {
      this.options.request.signal.removeEventListener("abort", this.abort);
    }
  }
}
