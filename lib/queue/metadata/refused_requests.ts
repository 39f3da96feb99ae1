/**
 * PURE. This module remembers the requests that were refused conclusively, so that a leader can
 * refuse their delayed copies too. It is no part of the replicated state, and no command reads it.
 * See "Delayed copies of refused requests" in `../manager/DESIGN.md`.
 */

import { TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import type { ConclusiveRefusals } from "../protocol/method.ts";

export class RefusedRequests {
  private readonly refusals = new Map<string, TrilogError>();

  get isEmpty(): boolean {
    return this.refusals.size === 0;
  }

  refusalOf(requestId: string): TrilogError | undefined {
    return this.refusals.get(requestId);
  }

  /** Calls `run`, and remembers its refusal if that is among the `conclusive` ones. */
  watch<T>(requestId: string, conclusive: ConclusiveRefusals = [], run: () => T): T {
    try {
      const result = run();
      // Both copies were proposed before the refusal, so a retry must now learn of the effect.
      this.refusals.delete(requestId);
      return result;
    } catch (thrown) {
      const isConclusive = thrown instanceof TrilogError &&
        (conclusive === "all" || conclusive.includes(thrown.code));
      if (isConclusive && requestId !== "") this.remember(requestId, thrown);
      throw thrown;
    }
  }

  private remember(requestId: string, refusal: TrilogError): void {
    this.refusals.set(requestId, refusal);
    if (this.refusals.size <= limits.keptRequests) return;
    this.refusals.delete(this.refusals.keys().next().value!);
  }
}
