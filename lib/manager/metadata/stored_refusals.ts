/**
 * MACHINE. This module stores the refusals on which a caller acts, so that a late copy of the request
 * is refused too. See "Delayed copies of refused requests" in `../DESIGN.md`.
 */

import { RecentMap } from "../../base/collections/lru.ts";
import * as t from "../../base/encoding/codec.ts";
import { type ErrorCode, TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import type { ConclusiveRefusals } from "../../protocol/method.ts";
import { isDerivedRequestId } from "../../protocol/request_outcomes.ts";
import { errorOfReason, reasonOf, refusalReason } from "../../base/refusals/refusal.ts";
import { LATE_COPIES_LEVEL } from "../../base/stored_levels.ts";

export const storedRefusal = t.record({
  requestId: t.text,
  command: t.token,
  code: t.token,
  reason: refusalReason,
});
type StoredRefusal = t.Decoded<typeof storedRefusal>;

/** A refusal may quote a name that was refused for its length. */
const MAX_CHARACTERS = 512;

interface RefusedCommand {
  readonly name: string;
  readonly conclusive?: ConclusiveRefusals | undefined;
}

export class StoredRefusals {
  /** Each code has its own table, so that a fleet's creations evict no refused deletion. */
  private readonly tables = new Map<string, RecentMap<string, StoredRefusal>>();

  get size(): number {
    return this.tables.values().reduce((sum, { size }) => sum + size, 0);
  }

  /** Throws the stored refusal of a request, if there is one. */
  refuseCopy(requestId: string, command: string): void {
    for (const table of this.tables.values()) {
      const stored = table.get(requestId);
      if (stored?.command === command) {
        throw errorOfReason(stored.code as ErrorCode, stored.reason, { retryable: false });
      }
    }
  }

  /** Calls `run`, and stores its refusal if the caller will act on that. */
  watch<T>(requestId: string, command: RefusedCommand, level: number, run: () => T): T {
    if (level < LATE_COPIES_LEVEL) return run();
    try {
      return run();
    } catch (thrown) {
      if (thrown instanceof TrilogError && isStored(requestId, command, thrown)) {
        const given = reasonOf(thrown, level);
        const reason = typeof given === "string" ? clipped(given) : given.map(clipped);
        this.add({ requestId, command: command.name, code: thrown.code, reason });
      }
      throw thrown;
    }
  }

  add(refusal: StoredRefusal): void {
    this.tables.getOrInsertComputed(refusal.code, () => new RecentMap(limits.keptRequests))
      .set(refusal.requestId, refusal);
  }

  /** Returns the refusals of each code in the order of their eviction. */
  stored(): StoredRefusal[] {
    return [...this.tables.values()].flatMap((table) => Array.from(table, ([, one]) => one));
  }
}

function clipped(text: string): string {
  return text.slice(0, MAX_CHARACTERS).toWellFormed();
}

function isStored(
  requestId: string,
  { conclusive = [] }: RefusedCommand,
  { code, retryable }: TrilogError,
): boolean {
  if (requestId === "" || retryable) return false;
  // After a conflict, a gateway reads the topic again and repeats its write under the same id.
  if (isDerivedRequestId(requestId)) return code !== "value_differs";
  return conclusive === "all" || conclusive.includes(code);
}
