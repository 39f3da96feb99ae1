/**
 * These mutants affect the layer that runs many Raft groups in one process, including snapshots,
 * quiescence and sessions.
 */

import type { Mutant } from "./mutant.ts";

const BEATS = "tests/consensus/multiraft/heartbeat_coalescing_test.ts";
const QUIESCENT_WRITES = "tests/consensus/multiraft/quiescent_writes_test.ts";
const CHECKPOINTS = "tests/consensus/multiraft/checkpoints_test.ts";
const SNAPSHOTS = "tests/consensus/multiraft/snapshots_test.ts";
const QUEUE = "tests/consensus/multiraft/write_queue_test.ts";
const DIGEST = "tests/consensus/multiraft/digest_test.ts";
const STATES = "tests/consensus/node/stored_states_test.ts";
const SERVICE = "tests/consensus/node/group_service_test.ts";
const SESSIONS = "tests/consensus/node/sessions_test.ts";
const HOST = "tests/consensus/multiraft/host_test.ts";
const DIVERGENCE = "tests/consensus/multiraft/divergence_test.ts";

export const replicaMutants: readonly Mutant[] = [
  {
    name: "diverged-replica-goes-on",
    file: "lib/consensus/multiraft/divergence.ts",
    find: '    if (verdict.kind === "wrong") {\n',
    put: '    if (verdict.kind === "wrong") {\n        return;\n',
    breaks: "A replica whose state differs from that of a quorum keeps running.",
    killers: [DIVERGENCE],
  },
  {
    name: "new-leader-answers-unconfirmed",
    file: "lib/consensus/multiraft/divergence.ts",
    find: 'if (isFirstOfTerm && raft.role === "leader" && raft.term === term) {',
    put: "if (isFirstOfTerm && raft === null) {",
    breaks: "A replica that diverged as a follower serves clients when it is elected.",
    killers: [DIVERGENCE],
  },
  {
    name: "new-leader-shows-before-its-no-op",
    file: "lib/consensus/multiraft/divergence.ts",
    find: "return this.replica.appliedIndex >= this.replica.raft.noopIndex && !this.isUnconfirmed;",
    put: "return !this.isUnconfirmed;",
    breaks: "A replica that diverged as a follower exposes its messages as soon as it is elected.",
    killers: [DIVERGENCE],
  },
  {
    name: "disputed-follower-rests",
    file: "lib/consensus/multiraft/heartbeat_coalescing.ts",
    find: " && !replica.divergence.isDisputed",
    put: "",
    breaks: "If a response is lost, a diverged state is not detected until the next write.",
    killers: [DIVERGENCE],
  },
  {
    name: "log-begins-with-a-wrong-state",
    file: "lib/consensus/multiraft/checkpoints.ts",
    find: "const confirmedIndex = this.options.confirmedUpTo(index);",
    put: "const confirmedIndex = Infinity;",
    breaks: "Two replicas differ, and neither can send the third a state that is known to be " +
      "correct.",
    killers: [DIVERGENCE],
  },
  {
    name: "two-states-of-equal-weight-end-both",
    file: "lib/consensus/multiraft/divergence.ts",
    find: '  if (voterCount(strongestRival) === voterCount(local)) return { kind: "open" };\n',
    put: "",
    breaks: "Two replicas that differ while the third is down both stop, which stops the group.",
    killers: [DIVERGENCE],
  },
  {
    name: "snapshot-counts-by-index-only",
    file: "lib/consensus/multiraft/checkpoints.ts",
    find: "this.store.termAt(last.index) === last.term);",
    put: "this.store.termAt(last.index) !== null);",
    breaks:
      "A snapshot that was stored and never adopted makes a diverging log count as committed.",
    killers: [CHECKPOINTS, SNAPSHOTS],
  },
  {
    name: "checkpoint-beyond-the-log",
    file: "lib/consensus/multiraft/checkpoints.ts",
    find: "this.store.termAt(last.index) === last.term);",
    put: "(this.store.termAt(last.index) ?? last.term) === last.term);",
    breaks: "A checkpoint beyond the log's end is restored.",
    killers: [STATES],
  },
  {
    name: "noted-base-is-not-needed",
    file: "lib/consensus/multiraft/checkpoints.ts",
    find: "    this.recordedBase = base.last;\n",
    put: "",
    breaks: "A corrupt checkpoint is removed although the log has just recorded it as its base.",
    killers: [CHECKPOINTS],
  },
  {
    name: "checkpoint-of-an-uncommitted-membership",
    file: "lib/consensus/multiraft/replica.ts",
    find: "this.checkpoints.begin(this.machine, meta)",
    put: "this.checkpoints.begin(this.machine, { ...meta, membership: this.raft.membership })",
    breaks: "A checkpoint stores a membership that is in the log and not committed.",
    killers: [STATES],
  },
  {
    name: "applied-twice-after-a-restore",
    file: "lib/consensus/multiraft/replica.ts",
    find: "new AppliedState(this.machine, restored ?? empty)",
    put: "new AppliedState(this.machine, recovered.snapshot ?? empty)",
    breaks: "After a restart commands that the restored state contains are applied again.",
    killers: [CHECKPOINTS],
  },
  {
    name: "trim-before-its-base-is-durable",
    file: "lib/consensus/multiraft/checkpoints.ts",
    find: "    await this.store.sync();\n    // The log may",
    put: "    // The log may",
    breaks: "The log is trimmed before the record of its new start is durable.",
    killers: [STATES],
  },
  {
    name: "trim-while-a-follower-needs-the-log",
    file: "lib/consensus/multiraft/checkpoints.ts",
    find: "    if (this.outgoingTransferCount > 0) return;\n",
    put: "",
    breaks: "The log after a snapshot is trimmed while that snapshot is being sent to a follower.",
    killers: [CHECKPOINTS, SNAPSHOTS],
  },
  {
    name: "rotted-checkpoint-is-fatal",
    file: "lib/consensus/multiraft/checkpoints.ts",
    find: "if (!isCorrupt(error) || this.isBase(meta)) throw error;",
    put: "throw error;",
    breaks: "Corruption in a checkpoint that is not needed prevents the replica from starting.",
    killers: [SNAPSHOTS],
  },
  {
    name: "full-disk-while-adopting-is-fatal",
    file: "lib/consensus/multiraft/snapshots.ts",
    find: 'if (code !== "disk_full" && code !== "corrupt") return fatal(error);',
    put: "if (code !== null) return fatal(error);",
    breaks: "A disk that fills during a snapshot transfer ends the process.",
    killers: [SNAPSHOTS],
  },
  {
    name: "adopting-does-not-wait-for-room",
    file: "lib/consensus/multiraft/write_queue.ts",
    find: "if (!tryWrite(() => this.store.adoptSnapshot(snapshot, this.newest))) return false;",
    put: "this.store.adoptSnapshot(snapshot, this.newest);",
    breaks: "A full disk while a snapshot is adopted ends the process.",
    killers: [QUEUE, SNAPSHOTS],
  },
  {
    name: "acknowledgement-passes-waiting-entries",
    file: "lib/consensus/multiraft/write_queue.ts",
    find: "const maySend = (message: Message) => isVote(message) && !isHardStateWaiting;",
    put: "const maySend = () => true;",
    breaks: "On a full disk a follower acknowledges entries that wait in memory.",
    killers: [QUEUE],
  },
  {
    name: "vote-passes-its-waiting-hard-state",
    file: "lib/consensus/multiraft/write_queue.ts",
    find: "isVote(message) && !isHardStateWaiting;",
    put: "isVote(message);",
    breaks: "On a full disk, a vote is sent while its hard state is only in memory.",
    killers: [QUEUE],
  },
  {
    name: "waiting-entries-count-as-synced",
    file: "lib/consensus/multiraft/write_queue.ts",
    find: "this.nextBatch.sequence = this.blocked ? this.backlog[0].sequence - 1 : " +
      "this.lastSequence;",
    put: "this.nextBatch.sequence = this.lastSequence;",
    breaks: "On a full disk, entries that are only in memory are reported to the Raft core as " +
      "durable.",
    killers: [QUEUE],
  },
  {
    name: "messages-before-their-sync",
    file: "lib/consensus/multiraft/replica.ts",
    find: "const result = this.writes.enqueue(ready);",
    put: "for (const message of messagesAfterSync) this.send(message);\n" +
      "    const result = this.writes.enqueue(ready);",
    breaks: "Votes and acknowledgements are sent before the data that they confirm is synced.",
    killers: [],
    seeds: [{ system: "kv", first: 1, count: 100 }],
  },
  {
    name: "one-sync-acknowledges-all-groups",
    file: "lib/consensus/multiraft/host.ts",
    find: "else for (const replica of waiting) this.syncPacer.track(replica.syncInBackground());",
    put: "else {\n" + "      for (const [at, replica] of waiting.entries()) {\n" +
      "        if (at === 0) this.syncPacer.track(replica.syncInBackground());\n" +
      '        else replica["finishSync"](replica["writes"].startSync());\n' + "      }\n" +
      "    }",
    breaks: "The sync of one group acknowledges the unsynced writes of other groups.",
    killers: [HOST],
    seeds: [{ system: "atm", first: 1, count: 200 }, { system: "kv", first: 1, count: 200 }],
  },
  {
    name: "frame-reaches-another-group",
    file: "lib/consensus/multiraft/host.ts",
    find: "    const replica = this.groups.get(group);\n" +
      "    const [kind, content] = splitFrame(body);",
    put: "    const replica = this.groups.get(group) ?? this.groups.values().next().value;\n" +
      "    const [kind, content] = splitFrame(body);",
    breaks: "A frame for a group that is not hosted here is delivered to another group.",
    killers: [HOST],
  },
  {
    name: "closed-leader-says-nothing",
    file: "lib/consensus/multiraft/host.ts",
    find: "    if (!groupEnds) this.announceClosed(replica);\n",
    put: "",
    breaks: "The members of a group are not notified when the leader's replica is closed.",
    killers: ["tests/consensus/multiraft/leaderless_test.ts"],
  },
  {
    name: "gone-group-answers-no-rest",
    file: "lib/consensus/multiraft/host.ts",
    find: "      if (kind === FrameKind.quiesce) this.sendReplicaClosed(from, group);\n",
    put: "",
    breaks: "A leader is not notified that a replica that it asks to quiesce no longer exists.",
    killers: [HOST],
  },
  {
    name: "beats-not-missed",
    file: "lib/consensus/multiraft/heartbeat_coalescing.ts",
    find: "if (\n" + "        peer.followedGroups.size > 0 &&\n" +
      "        nowMs - peer.lastHeartbeatMs > peer.electionTimeoutMs + extensionMs\n" + "      ) {",
    put: "if (peer.followedGroups.size < 0) {",
    breaks: "Quiescent groups stay without a leader when their leader's process stops sending " +
      "heartbeats.",
    killers: [BEATS],
  },
  {
    name: "any-frame-keeps-a-group-quiescent",
    file: "lib/consensus/multiraft/host.ts",
    find: "    this.lastContactMs.set(from, nowMs);\n",
    put: "    this.lastContactMs.set(from, nowMs);\n" +
      '    this.coalescer["peer"](from).lastHeartbeatMs = nowMs;\n',
    breaks: "A group whose leader is gone stays quiescent as long as the leader's process sends " +
      "any frame.",
    killers: [BEATS, DIGEST, "tests/consensus/multiraft/leaderless_test.ts", HOST],
  },
  {
    name: "replies-not-missed",
    file: "lib/consensus/multiraft/heartbeat_coalescing.ts",
    find: "if (!peer.isUnresponsive && peer.led.size > 0 && nowMs - peer.lastReplyMs > " +
      "replyTimeoutMs) {",
    put: "if (peer.led.size < 0) {",
    breaks: "A quiescent leader does not notice that its followers have stopped responding.",
    killers: [BEATS],
  },
  {
    name: "digest-ignored-by-the-receiver",
    file: "lib/consensus/multiraft/heartbeat_coalescing.ts",
    find: "    this.wakeOnDigestMismatch(peer.followedGroups, digest, nowMs);\n",
    put: "",
    breaks:
      "A follower stays quiescent although the coalesced heartbeat shows that the group has " +
      "advanced.",
    killers: [DIGEST],
  },
  {
    name: "digest-ignored-by-the-sender",
    file: "lib/consensus/multiraft/heartbeat_coalescing.ts",
    find: "    this.wakeOnDigestMismatch(peer.led, digest, nowMs);\n",
    put: "",
    breaks: "A leader stays quiescent although its follower's digest differs.",
    killers: [DIGEST],
  },
  {
    name: "digests-ignored-by-both",
    file: "lib/consensus/multiraft/heartbeat_coalescing.ts",
    find: "  return (hash ^ (hash >>> 15)) >>> 0;",
    put: "  return hash & 0;",
    breaks: "Coalesced heartbeats carry no information about which groups are quiescent.",
    killers: [DIGEST],
  },
  {
    name: "rest-without-the-same-log",
    file: "lib/consensus/multiraft/heartbeat_coalescing.ts",
    find: "      raft.lastIndex === lastIndex && ",
    put: "      ",
    breaks: "A follower becomes quiescent although its log differs from its leader's.",
    killers: [DIGEST],
  },
  {
    name: "rest-with-a-silent-follower",
    file: "lib/consensus/raft/status.ts",
    find: "if (isResponding ? !isCaughtUp(core, progress) : !isDown(id, trackedMs)) return null;",
    put: "if (isResponding && !isCaughtUp(core, progress)) return null;",
    breaks: "A group becomes quiescent although a member's replica has not answered.",
    killers: ["tests/consensus/raft/heartbeat_test.ts"],
  },
  {
    name: "rest-on-answers-from-before-it-woke",
    file: "lib/consensus/multiraft/heartbeat_coalescing.ts",
    find: "Math.max(nowMs - this.timing.timeoutMs, awakeSinceMs)",
    put: "nowMs - this.timing.timeoutMs",
    breaks: "A group whose replica is missing on a follower quiesces repeatedly, and wakes other " +
      "groups.",
    killers: [BEATS],
  },
  {
    name: "quiescent-writes-at-any-level",
    file: "lib/consensus/multiraft/replica.ts",
    find: " && this.level >= QUIESCENT_WRITES_LEVEL",
    put: "",
    breaks: "Followers of an earlier release wake, receive no heartbeats and campaign.",
    killers: [QUIESCENT_WRITES],
  },
  {
    name: "overdue-write-stays-quiescent",
    file: "lib/consensus/multiraft/quiescent_writes.ts",
    find: "nowMs - unannounced.dueSinceMs >= GRACE_MS",
    put: "false",
    breaks: "Lost entries of a quiescent group are not sent again.",
    killers: [QUIESCENT_WRITES],
  },
  {
    name: "notice-not-in-digest",
    file: "lib/consensus/multiraft/heartbeat_coalescing.ts",
    find: "hashOf(group, term, noticeIndex)",
    put: "hashOf(group, term)",
    breaks: "A follower that has lost a commit notice never applies the last entries.",
    killers: [QUIESCENT_WRITES],
  },
  {
    name: "notice-promise-not-recorded",
    file: "lib/consensus/multiraft/heartbeat_coalescing.ts",
    find: "replica.rollbackCheck.recordSent(heartbeatOf(this.self, id, notice));",
    put: "",
    breaks: "A leader with an intact log concludes that its files were rolled back.",
    killers: [QUIESCENT_WRITES],
  },
  {
    name: "notice-checksum-ignored",
    file: "lib/consensus/multiraft/quiescent_writes.ts",
    find: "replica.divergence.onChecksum(from, { index, checksum, wantsChecksums: false });",
    put: "",
    breaks: "A diverged state goes unnoticed while its group is quiescent.",
    killers: [QUIESCENT_WRITES],
  },
  {
    name: "fence-ignored",
    file: "lib/consensus/multiraft/rejoin_fence.ts",
    find: 'return rejoinFence !== undefined && input.kind === "message" &&',
    put: "return rejoinFence === null &&",
    breaks: "A recreated replica votes for candidates whose logs lack its removal.",
    killers: ["tests/consensus/multiraft/rejoin_fence_test.ts"],
  },
  {
    name: "fence-lets-it-win",
    file: "lib/consensus/multiraft/rejoin_fence.ts",
    find: "      return isBefore(localLast, rejoinFence);",
    put: "      return message.term < rejoinFence.term;",
    breaks: "A recreated replica wins an election before its log contains its removal.",
    killers: ["tests/consensus/multiraft/rejoin_fence_test.ts"],
  },
  {
    name: "files-put-back-not-recognised",
    file: "lib/consensus/multiraft/acknowledged.ts",
    find: "return isHigher(claim, this.rejoinFence) && this.sentPromises.isExceededBy(claim) &&",
    put: "return claim === null &&",
    breaks: "A replica restored from an old copy of its files rejoins although it has lost " +
      "acknowledged state.",
    killers: ["tests/consensus/node/rolled_back_test.ts"],
  },
  {
    name: "restored-state-keeps-the-old-one",
    file: "lib/apps/kv/machine.ts",
    find:
      "    this.state = new Store(this.stateBytes, (logTimeMs) => this.toDate(logTimeMs));\n    return this.state;",
    put: "    return this.state ??= new Store(this.stateBytes);",
    breaks: "A restored snapshot is merged into the previous state.",
    killers: ["tests/apps/kv/state_test.ts"],
  },
  {
    name: "repeated-command-runs-again",
    file: "lib/consensus/node/sessions.ts",
    find: "    if (storedResponses !== undefined) return done(storedResponses);\n",
    put: "",
    breaks: "A retried client command is applied twice.",
    killers: [SESSIONS],
  },
  {
    name: "sessions-not-in-the-snapshot",
    file: "lib/consensus/node/sessions.ts",
    find: "[\n      ...sessions,\n      null,\n      this.invitations.snapshot(),\n    ]",
    put: "[null, this.invitations.snapshot()]",
    breaks: "A snapshot omits the sessions.",
    killers: [SESSIONS],
  },
  {
    name: "invitations-not-in-the-snapshot",
    file: "lib/consensus/node/sessions.ts",
    find: "    this.invitations.restore(invitations);\n",
    put: "    this.invitations.clear();\n",
    breaks: "Invitations are lost when a snapshot is restored, so invited nodes are refused.",
    killers: [SESSIONS, "tests/consensus/node/members_test.ts"],
  },
  {
    name: "oldest-session-not-the-least-used",
    file: "lib/consensus/node/sessions.ts",
    find: "    this.sessions.delete(id);\n    this.sessions.set(id, session);\n",
    put: "",
    breaks: "The oldest session is evicted although it is in use.",
    killers: [SESSIONS],
  },
  {
    name: "forgotten-answer-runs-again",
    file: "lib/consensus/node/sessions.ts",
    find: '    if (sequence < session.lowest) return refused("stale_sequence");\n',
    put: "",
    breaks: "A command whose result has been evicted runs again.",
    killers: [SESSIONS],
  },
  {
    name: "new-session-after-an-unknown-outcome",
    file: "lib/consensus/node/group_service.ts",
    find: 'if (error.code !== "session_expired") throw error;',
    put: 'if (error.code !== "session_expired" && error.code !== "outcome_unknown") throw error;',
    breaks: "A command whose outcome is unknown is run again under another session.",
    killers: [SERVICE],
  },
  {
    name: "unknown-outcome-called-certain",
    file: "lib/base/retry.ts",
    find: "this.mayHaveHappened ||= error.outcomeUnknown;",
    put: "this.mayHaveHappened = false;",
    breaks: "A command that may have been applied is reported as definitely not applied.",
    killers: ["tests/base/retry_test.ts"],
  },
  {
    name: "young-request-makes-room",
    file: "lib/base/recent_requests.ts",
    find: " || this.oldestAgeMs(timeMs) > limits.minRequestMemoryMs;",
    put: " || this.oldestAgeMs(timeMs) >= 0;",
    breaks: "A request is accepted although no remembered request is old enough to be evicted.",
    killers: ["tests/base/recent_requests_test.ts"],
  },
  {
    name: "window-without-bound",
    file: "lib/consensus/node/session_window.ts",
    find: "return this.last + 1 - this.lowest < this.size;",
    put: "return true;",
    breaks: "A session has more commands in flight than the state machine keeps results for.",
    killers: ["tests/consensus/node/session_window_test.ts"],
  },
  {
    name: "clock-jump-followed-at-once",
    file: "lib/consensus/multiraft/log_clock.ts",
    find: "if (Math.abs(wallMs - steadyMs) <= MAX_STEP_MS) {",
    put: "if (wallMs > 0) {",
    breaks: "A jump of the leader's clock expires keys and messages at once.",
    killers: ["tests/consensus/multiraft/log_clock_test.ts"],
  },
  {
    name: "stamps-of-the-log-ignored",
    file: "lib/consensus/multiraft/log_clock.ts",
    find: "const minTimestampMs = lastMs > this.timestampMs",
    put: "const minTimestampMs = lastMs > Infinity",
    breaks: "A leader's timestamps start earlier than those already in its log.",
    killers: ["tests/consensus/multiraft/log_clock_test.ts"],
  },
];
