/**
 * This module lets a leader defer the entries of one of its two followers, so that this follower
 * receives them in batches. The leader and the other follower form a majority without it. To the
 * protocol a deferral looks like a slow network, so it cannot affect safety.
 *
 * The host, which is the code that drives the core, chooses the follower and ends each deferral
 * (lib/consensus/multiraft/follower_batching.ts).
 */

import type { Core, Leadership } from "./core.ts";
import type { Progress } from "./progress.ts";

/** Entries of more than this total size already are a batch, and are not deferred. */
const MAX_DEFERRED_BYTES = 64 * 1024;
/** A deferred follower lags by so few entries that every caller still counts it as caught up. */
const MAX_DEFERRED_ENTRIES = 128;

/**
 * Whether the entries of a follower must wait. They wait only while the group can commit them
 * without that follower, and has no reason to hurry. Call it after the other follower was served.
 */
export function isDeferred(core: Core, leadership: Leadership, follower: Progress): boolean {
  const { progress, transfer, noop } = leadership;
  const { membership, log } = core;
  if (membership.voters.length !== 3 || membership.outgoing.length > 0) return false;
  if (progress.size !== 2 || transfer !== null || log.commit < noop) return false;
  for (const other of progress.values()) {
    if (other.state !== "replicate") return false;
    // A follower that is catching up responds promptly, but not about the newest entries.
    if (other !== follower && other.next <= log.last.index) return false;
  }
  return log.last.index - follower.next < MAX_DEFERRED_ENTRIES && log.isCached(follower.next) &&
    log.cacheBytes <= MAX_DEFERRED_BYTES;
}
