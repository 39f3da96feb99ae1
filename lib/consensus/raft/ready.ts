/**
 * This module assembles a {@link Ready} from the core's output and the log.
 *
 * A Ready is one batch of work that the core returns, such as entries to store and messages to
 * send. `core.out` holds the output since the last Ready.
 */

import { appended } from "../../base/collections/short_lists.ts";
import type { Core } from "./core.ts";
import type { Entry, HardState, Ready } from "./types.ts";

/**
 * The maximum size of one batch of entries to apply. A batch always contains at least one entry.
 */
const APPLY_BATCH_BYTES = 1024 * 1024;

const NONE: readonly never[] = [];

export function assembleReady(core: Core, sequence: number): Ready | null {
  const { out, log, durability } = core;
  const committed = takeCommitted(core);
  const { messages, messagesAfterSync, outcomes, fetches, snapshotsToSend, snapshot } = out;
  const entries = log.submitted < log.last.index ? log.takeUnstored() : NONE;
  const termOrVoteChanged = core.term !== core.stored.term || core.vote !== core.stored.vote;
  const writes = termOrVoteChanged || entries.length > 0 || snapshot !== null;
  if (
    !writes && committed.length === 0 && messages.length === 0 &&
    messagesAfterSync.length === 0 && outcomes.length === 0 && fetches.length === 0 &&
    snapshotsToSend.length === 0
  ) return null;
  const hardState = writes ? takeHardState(core) : null;
  // A response may depend on the writes of an earlier Ready, so it must wait for that sync too.
  const mustSync = writes || (messagesAfterSync.length > 0 && durability.waiting);
  if (mustSync) durability.submit(sequence, log.submitted, core.term, core.vote, core.nowMs);
  return {
    sequence,
    hardState,
    mustSync,
    snapshot,
    entries,
    messages,
    messagesAfterSync,
    committed,
    fetches,
    snapshotsToSend,
    outcomes,
  };
}

/**
 * Returns the hard state if it differs from the stored one. A new commit index is written along
 * with other changes and never causes a write by itself. The stored commit index covers only
 * durable entries, so that it cannot be ahead of the log after a crash.
 */
function takeHardState(core: Core): HardState | null {
  const { term, vote, stored, log, out } = core;
  const durable = Math.min(log.commit, core.durability.index);
  const commit = Math.max(durable, stored.commit, out.snapshot?.last.index ?? 0);
  if (term === stored.term && vote === stored.vote && commit === stored.commit) return null;
  core.stored = { term, vote, commit };
  return core.stored;
}

/**
 * Returns the next entries to apply. Committed entries wait until they are durable on this node,
 * because otherwise the state machine could survive a crash that its log does not. Only one batch
 * is outstanding at a time, which bounds memory use.
 */
function takeCommitted(core: Core): readonly Entry[] {
  const { log } = core;
  const limit = Math.min(log.commit, core.durability.index);
  if (log.applying >= limit || log.applied < log.applying) return NONE;
  if (log.isCached(log.applying + 1)) return log.takeCommitted(limit, APPLY_BATCH_BYTES);
  const entries = core.fetchedToApply;
  if (entries.length === 0) {
    fetchEntriesToApply(core);
    return NONE;
  }
  core.fetchedToApply = [];
  log.applying = entries[entries.length - 1].index;
  return entries;
}

function fetchEntriesToApply(core: Core): void {
  const from = core.log.applying + 1;
  if (core.fetching.get(core.id) === from) return;
  core.fetching.set(core.id, from);
  core.out.fetches = appended(core.out.fetches, {
    to: core.id,
    from,
    maxBytes: APPLY_BATCH_BYTES,
  });
}
