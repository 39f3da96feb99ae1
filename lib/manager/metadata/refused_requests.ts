/**
 * PURE. This module remembers the requests that were refused conclusively, so that a leader can
 * refuse their delayed copies too. It is no part of the replicated state, and no command reads it.
 * From feature level 8 on, `stored_refusals.ts` takes its place.
 * See "Delayed copies of refused requests" in `../DESIGN.md`.
 */

import { RecentMap } from "../../base/collections/lru.ts";
import { type ErrorCode, TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import type { ConclusiveRefusals } from "../../protocol/method.ts";

export class RefusedRequests {
  /** Each code has its own table, so that a fleet's creations evict no refused deletion. */
  private readonly tables = new Map<ErrorCode, RecentMap<string, TrilogError>>();

  get isEmpty(): boolean {
    return this.tables.size === 0;
  }

  refusalOf(requestId: string): TrilogError | undefined {
    return this.tables.values().map((table) => table.get(requestId)).find(Boolean);
  }

  /** Calls `run`, and remembers its refusal if that is among the `conclusive` ones. */
  watch<T>(requestId: string, conclusive: ConclusiveRefusals = [], run: () => T): T {
    try {
      const result = run();
      // Both copies were proposed before the refusal, so a retry must now learn of the effect.
      for (const table of this.tables.values()) table.delete(requestId);
      return result;
    } catch (thrown) {
      const isConclusive = thrown instanceof TrilogError &&
        (conclusive === "all" || conclusive.includes(thrown.code));
      if (isConclusive && requestId !== "") this.remember(requestId, thrown);
      throw thrown;
    }
  }

  private remember(requestId: string, refusal: TrilogError): void {
    const table = this.tables.getOrInsertComputed(
      refusal.code,
      () => new RecentMap(limits.keptRequests),
    );
    table.set(requestId, refusal);
  }
}
