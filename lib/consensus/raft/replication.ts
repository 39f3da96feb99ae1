/**
 * This module sends entries to each follower and handles the responses (Raft paper §5.3). For pipelining
 * and the three follower states, see thesis 10.2.1 and progress.ts.
 *
 * A probe is an AppendEntries request that tests where a follower's log matches the leader's.
 */

import { appended } from "../../base/collections/short_lists.ts";
import type { Core, Leadership } from "./core.ts";
import { advanceCommit } from "./commit.ts";
import { isDeferred } from "./deferral.ts";
import { requestedLeaseMs } from "./lease.ts";
import { entryBytes } from "./log.ts";
import type { Progress } from "./progress.ts";
import { confirmReads } from "./reads.ts";
import type { AppendResponse, Entry, HeartbeatResponse, Index, LogId, ReplicaId } from "./types.ts";

/**
 * Old entries are also limited by their number. Each costs both sides processor time however small it
 * is, and the heartbeats of all other groups wait for that.
 */
const OLD_ENTRIES_PER_MESSAGE = 1_024;
const MAX_OLD_ENTRIES_IN_FLIGHT = 4 * OLD_ENTRIES_PER_MESSAGE;
/** With fewer bytes in flight, sending them again costs less than waiting longer for a response. */
const BACKLOG_BYTES = 256 * 1024;

/** Sends each follower the entries that it lacks, within the flow control limits. */
export function replicate(core: Core, leadership: Leadership): void {
  if (!leadership.sendPending) return;
  leadership.sendPending = false;
  let deferred: Progress | null = null;
  for (const progress of leadership.progress.values()) {
    if (progress.id === leadership.deferredFollower) deferred = progress;
    else sendTo(core, leadership, progress);
  }
  if (deferred !== null && !isDeferred(core, leadership, deferred)) {
    sendTo(core, leadership, deferred);
  }
  evictEntries(core);
}

/**
 * Defers the entries of `follower` from now on, or of no follower if it is null. Entries that were
 * deferred so far are sent at once, so that a series of deferrals cannot delay them for ever.
 */
export function deferFollower(core: Core, follower: ReplicaId | null): void {
  const { leadership } = core;
  if (leadership === null) return;
  sendDeferred(core, leadership);
  leadership.deferredFollower = follower;
}

/** Sends the deferred follower the entries that it lacks, within the flow control limits. */
export function sendDeferred(core: Core, leadership: Leadership): void {
  const { deferredFollower } = leadership;
  const progress = deferredFollower === null
    ? undefined
    : leadership.progress.get(deferredFollower);
  if (progress === undefined) return;
  sendTo(core, leadership, progress);
  leadership.sendPending = true;
}

/**
 * Evicts all cached entries except those still to be sent to followers in the `replicate` state. A
 * process has thousands of groups, and a small entry can keep a large network buffer in memory.
 */
export function evictEntries({ log, leadership, durability, options }: Core): void {
  let firstNeeded = Infinity;
  if (leadership !== null) {
    for (const { state, next } of leadership.progress.values()) {
      if (state === "replicate") firstNeeded = Math.min(firstNeeded, next);
    }
  }
  const keptBytes = options.cacheRoomBytes?.() ?? options.entryCacheBytes;
  log.evict(durability.index, firstNeeded, keptBytes);
}

function sendTo(core: Core, leadership: Leadership, progress: Progress): void {
  const { log, options } = core;
  while (progress.state !== "snapshot" && !progress.paused) {
    if (progress.next < log.firstIndex) return startSnapshot(core, progress);
    const cached = progress.next <= log.last.index && log.isCached(progress.next);
    if (progress.state === "probe") {
      // If the entries are not cached, an empty probe is enough to find where the logs match.
      const entries = cached
        ? log.slice(progress.next, log.last.index, options.maxAppendBytes)
        : [];
      sendEntries(core, leadership, progress, entries);
      progress.recordProbe(leadership.rounds.latest, core.nowMs);
      return;
    }
    if (progress.next > log.last.index) return;
    if (progress.inflightMessages >= options.maxInflightMessages) return;
    if (progress.inflightBytes >= options.maxInflightBytes) return;
    if (!cached) return fetchFor(core, progress);
    const entries = log.slice(progress.next, log.last.index, options.maxAppendBytes);
    sendPipelined(core, leadership, progress, entries);
  }
}

function sendPipelined(
  core: Core,
  leadership: Leadership,
  progress: Progress,
  entries: readonly Entry[],
): void {
  sendEntries(core, leadership, progress, entries);
  let bytes = 0;
  for (let at = 0; at < entries.length; at += 1) bytes += entryBytes(entries[at]);
  const last = entries[entries.length - 1].index;
  progress.meanEntryBytes = bytes / entries.length;
  progress.recordSent(last, bytes, leadership.rounds.latest, core.nowMs);
}

/** Sends AppendEntries starting at `progress.next`. */
function sendEntries(
  core: Core,
  leadership: Leadership,
  progress: Progress,
  entries: readonly Entry[],
): void {
  const index = progress.next - 1;
  core.send({
    kind: "append_request",
    from: core.id,
    to: progress.id,
    term: core.term,
    prev: { index, term: core.log.termAt(index)! },
    entries,
    commit: core.log.commit,
    round: leadership.rounds.latest,
    leaseMs: requestedLeaseMs(core, leadership),
  });
}

function fetchFor(core: Core, progress: Progress): void {
  if (progress.next - progress.match > MAX_OLD_ENTRIES_IN_FLIGHT) return;
  if (core.fetching.get(progress.id) === progress.next) return;
  core.fetching.set(progress.id, progress.next);
  core.out.fetches = appended(core.out.fetches, {
    to: progress.id,
    from: progress.next,
    maxBytes: Math.min(
      core.options.maxAppendBytes,
      Math.ceil(progress.meanEntryBytes * OLD_ENTRIES_PER_MESSAGE),
    ),
  });
}

/**
 * Handles old entries that were read for a follower. The follower's progress may have changed in
 * the meantime.
 */
export function onFetchedFor(core: Core, to: ReplicaId, entries: readonly Entry[]): void {
  const leadership = core.leadership;
  const progress = leadership?.progress.get(to);
  if (leadership === null || progress === undefined) return;
  leadership.sendPending = true;
  if (progress.state !== "replicate") return;
  if (entries.length === 0) return startSnapshot(core, progress);
  if (entries[0].index !== progress.next || progress.next < core.log.firstIndex) return;
  // The size of a read is an estimate, which is far too high after a large entry.
  let count = Math.min(entries.length, 2 * OLD_ENTRIES_PER_MESSAGE);
  // The store may still hold a tail that was replaced in the log.
  while (count > 0 && !core.log.matches(entries[count - 1])) count -= 1;
  if (count > 0) sendPipelined(core, leadership, progress, entries.slice(0, count));
}

/**
 * Starts a snapshot transfer because the entries that the follower needs are compacted (Raft paper §7).
 */
function startSnapshot(core: Core, progress: Progress): void {
  progress.toSnapshot(core.log.base.index);
  core.out.snapshotsToSend = appended(core.out.snapshotsToSend, progress.id);
}

/**
 * Handles the end of a snapshot transfer. A failed transfer is retried when the follower next
 * responds.
 */
export function onSnapshotSent(core: Core, to: ReplicaId, ok: boolean): void {
  const leadership = core.leadership;
  const progress = leadership?.progress.get(to);
  if (leadership === null || progress?.state !== "snapshot") return;
  progress.toProbe(ok ? progress.snapshotIndex + 1 : progress.match + 1);
  if (!ok) progress.recordProbe(leadership.rounds.latest, core.nowMs);
  leadership.sendPending = true;
}

/**
 * Handles the host's report that a follower's process has probably died, which means that the
 * messages in flight are lost.
 */
export function followerUnreachable(core: Core, leadership: Leadership, id: ReplicaId): void {
  const progress = leadership.progress.get(id);
  const wasAwaited = progress !== undefined && progress.awaited !== null;
  progress?.dropFromSync();
  if (wasAwaited) advanceCommit(core, leadership);
  if (progress?.state !== "replicate") return;
  progress.toProbe(progress.match + 1);
  progress.recordProbe(leadership.rounds.latest, core.nowMs);
  // The other follower is now needed for a majority, so its entries can no longer be deferred.
  leadership.sendPending = true;
}

/** Records a response, which proves that the sender followed this leader when `round` was sent. */
function recordContact(
  core: Core,
  leadership: Leadership,
  progress: Progress,
  round: number,
): void {
  progress.lastHeardMs = core.nowMs;
  if (round <= progress.round || round > leadership.rounds.latest) return;
  progress.recordResponse(round, leadership.rounds.sentMs(round));
  confirmReads(core);
}

export function onAppendResponse(core: Core, response: AppendResponse): void {
  const leadership = core.leadership;
  const progress = leadership?.progress.get(response.from);
  if (leadership === null || progress === undefined) return;
  if (response.round === 0) return onSnapshotAcknowledged(core, leadership, progress, response);
  if (response.round < progress.sinceRound) return;
  recordContact(core, leadership, progress, response.round);
  if (response.match === null) onRejected(core, leadership, progress, response);
  else onAccepted(core, leadership, progress, response.match);
}

/**
 * Handles a follower's report that it installed a snapshot. The response belongs to no round, so it
 * may be a delayed one from before the replica was removed and added again. It therefore only sets
 * the position of the next probe and is not an acknowledgement.
 */
function onSnapshotAcknowledged(
  core: Core,
  leadership: Leadership,
  progress: Progress,
  { match }: AppendResponse,
): void {
  if (progress.state !== "snapshot" || match === null) return;
  const installedIndex = Math.max(Math.min(match, core.log.last.index), progress.snapshotIndex);
  progress.toProbe(installedIndex + 1);
  leadership.sendPending = true;
}

function onAccepted(core: Core, leadership: Leadership, progress: Progress, match: Index): void {
  // Ignore a stale response, and one that claims to match entries that this leader does not have.
  if (match < progress.match || match > core.log.last.index) return;
  const matchAdvanced = progress.recordAck(match, core.nowMs);
  if (progress.state !== "replicate" && match >= core.log.base.index) progress.toReplicate();
  leadership.sendPending = true;
  // Under a steady load, a learner is always behind by the entries in flight.
  const isKeepingUp = matchAdvanced && progress.next > core.log.commit;
  if (isKeepingUp || match >= core.log.commit) progress.sync = "in_sync";
  if (!matchAdvanced) return;
  advanceCommit(core, leadership);
  if (core.leadership === leadership) continueTransfer(core, leadership);
}

function onRejected(
  core: Core,
  leadership: Leadership,
  progress: Progress,
  { prevIndex, hint }: AppendResponse,
): void {
  // An index that is known to match cannot be rejected, so the response is stale.
  if (prevIndex <= progress.match || progress.state === "snapshot") return;
  leadership.sendPending = true;
  if (progress.state === "replicate") return progress.toProbe(progress.match + 1);
  if (prevIndex !== progress.next - 1) return;
  const at = possibleMatch(core, hint);
  progress.toProbe(Math.min(at.index + 1, prevIndex));
}

/**
 * Returns where the logs may match, skipping a whole conflicting term on either side (Raft paper §5.3).
 */
function possibleMatch(core: Core, hint: LogId | null): LogId {
  return hint === null ? { index: 0, term: 0 } : core.log.lastAtMost(hint.index, hint.term);
}

export function onHeartbeatResponse(core: Core, response: HeartbeatResponse): void {
  const leadership = core.leadership;
  const progress = leadership?.progress.get(response.from);
  if (leadership === null || progress === undefined) return;
  if (response.round < progress.sinceRound) return;
  recordContact(core, leadership, progress, response.round);
  if (progress.match === core.log.last.index) progress.sync = "in_sync";
  const { oldest, paused, probeRound, probeSentMs } = progress;
  const { heartbeatMs } = core.options;
  if (paused && response.round > probeRound && core.nowMs - probeSentMs >= heartbeatMs) {
    progress.paused = false;
    leadership.sendPending = true;
  } else if (oldest !== undefined && response.round > oldest.round) {
    // Behind a backlog, the message may have arrived only just before this heartbeat. Its response
    // then waits for the follower's sync, however long ago it was sent.
    oldest.overtakenMs ??= core.nowMs;
    const sinceMs = progress.inflightBytes >= BACKLOG_BYTES ? oldest.overtakenMs : oldest.sentMs;
    if (core.nowMs - sinceMs < 2 * heartbeatMs) return;
    // The response is overdue, so either the message or its response was lost. The follower's last
    // durable index is the best position from which to resume.
    progress.toProbe(Math.min(response.lastSynced, core.log.last.index) + 1);
    leadership.sendPending = true;
  }
}

/**
 * Asks the target of a leadership transfer to campaign as soon as it has the whole log (thesis
 * 3.10) and that log is committed. The campaign deposes this leader, which could otherwise not
 * report the outcome of its last proposals. A leader that cannot commit, for example because its log
 * is corrupt, waits only for half of the transfer's time.
 */
export function continueTransfer(core: Core, { transfer, progress }: Leadership): void {
  if (transfer === null || transfer.requested) return;
  if (progress.get(transfer.to)?.match !== core.log.last.index) return;
  const mayWait = core.nowMs < transfer.deadlineMs - core.options.electionTimeoutMs / 2;
  if (core.log.commit < core.log.last.index && mayWait) return;
  transfer.requested = true;
  core.send({ kind: "timeout_now", from: core.id, to: transfer.to, term: core.term });
}
