/**
 * The default addresses after the first are meant for the other managers of one local cluster. A
 * single server at such an address is a cluster of its own, such as a rehearsal. It must not get the
 * requests of the first server while that one restarts or is slow.
 */

import { errorReason } from "../../base/async/failures.ts";
import { DEFAULT_BOOTSTRAP } from "../../base/default_bootstrap.ts";
import { sentenceOf, toTrilogError, TrilogError } from "../../base/errors.ts";
import { sentence } from "../../base/text/sentence.ts";
import { callMethod, type Calls } from "../../protocol/calls.ts";
import { metadataMethod } from "../../protocol/mod.ts";
import { ClusterRestoredError } from "./succession.ts";

const MANAGERS_REQUEST = { topics: [], consistency: "stale" } as const;

export class Fallbacks {
  private readonly unconfirmed: Set<string>;
  /** Why each address was passed over. It is asked again, because a new manager may know no peers yet. */
  private readonly reasons = new Map<string, string>();

  constructor(bootstrap: readonly string[]) {
    this.unconfirmed = new Set(bootstrap.join() === DEFAULT_BOOTSTRAP ? bootstrap.slice(1) : []);
  }

  /** Whether the client has default addresses at which it has never found a manager. */
  get areGuesses(): boolean {
    return this.unconfirmed.size > 0;
  }

  needsCheck(address: string): boolean {
    return this.unconfirmed.has(address);
  }

  /** Records that an address is that of a manager which the client may use. */
  confirm(address: string): void {
    this.unconfirmed.delete(address);
    this.reasons.delete(address);
  }

  /** Confirms an address, or rejects as if nothing were listening there. */
  async check(calls: Calls, address: string, deadlineMs: number): Promise<void> {
    this.reasons.delete(address);
    let reason = "it is a single server, and so a cluster of its own";
    try {
      const known = await callMethod(calls, address, metadataMethod, MANAGERS_REQUEST, deadlineMs);
      if (known.managers.length > 1) return this.confirm(address);
    } catch (thrown) {
      const error = toTrilogError(thrown);
      // The caller's own request has not been sent, so its outcome is not in doubt.
      if (error.code === "deadline_exceeded" || error.code === "connection_closed") {
        throw new TrilogError("unavailable", sentenceOf(error), { cause: error });
      }
      const isForeign = error.code === "unauthorized" || error.code === "wrong_cluster";
      if (!isForeign || error instanceof ClusterRestoredError) throw error;
      reason = String(errorReason(error));
    }
    this.reasons.set(address, reason);
    throw new TrilogError("unavailable", `Cannot use ${address}: it was passed over`);
  }

  /** Adds to the error of a request which servers were passed over, and how to use one. */
  explain(error: TrilogError): TrilogError {
    const [passed] = this.reasons;
    if (passed === undefined) return error;
    const [address, reason] = passed;
    const advice = `The server at ${address} was not used: ${reason}. If you mean that server, ` +
      "give its address as the bootstrap address, for example in TRILOG_BOOTSTRAP";
    return new TrilogError(error.code, sentence`${sentenceOf(error)}. ${advice}`, { cause: error });
  }
}
