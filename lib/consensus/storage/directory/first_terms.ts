/**
 * This module distinguishes the log entries that trilog's first release wrote from later entries,
 * consistently on all replicas. When a data directory of that release is first opened, the term of
 * each log is raised by `UPGRADE_TERM_OFFSET`, so entries with a lower term come from the first release.
 * Raising a term is always safe, and elections alone never reach such a term.
 */

import type { Term } from "../../raft/types.ts";
import type { LogStore } from "../store.ts";

/**
 * The amount by which the term is raised. The result must still fit into 31 bits, because Kafka's
 * protocol uses the term as a leader epoch.
 */
export const UPGRADE_TERM_OFFSET = 1_000_000_000;

/**
 * Raises the term of a log from the first release. Call it before the replica joins its group.
 * Throws like `append`.
 */
export function raiseFirstReleaseTerm(store: LogStore): void {
  const { hardState } = store.recovered;
  if (hardState.term >= UPGRADE_TERM_OFFSET) return;
  store.append({ ...hardState, term: hardState.term + UPGRADE_TERM_OFFSET, vote: null }, []);
  store.syncNow();
}

/**
 * Whether the first release wrote the entries of `term`, given the log's current term `currentTerm`.
 */
export function isFirstReleaseTerm(term: Term, currentTerm: Term): boolean {
  return term < UPGRADE_TERM_OFFSET && currentTerm >= UPGRADE_TERM_OFFSET;
}
