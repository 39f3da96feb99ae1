/**
 * These mutants affect the Raft core. They include the classic mistakes in Raft implementations.
 */

import type { Mutant } from "./mutant.ts";

const LOG = "tests/consensus/raft/mistakes_log_test.ts";
const LEADER = "tests/consensus/raft/mistakes_leader_test.ts";
const CHECK_QUORUM = "tests/consensus/raft/check_quorum_test.ts";
const RANDOM = "tests/consensus/raft/random_test.ts";
const QUORUM = "tests/consensus/raft/quorum_exhaustive_test.ts";

export const raftMutants: readonly Mutant[] = [
  {
    name: "commit-by-counting-old-term",
    file: "lib/consensus/raft/commit.ts",
    find: "if (index <= log.commit || log.termAt(index) !== core.term) return;",
    put: "if (index <= log.commit) return;",
    breaks: "A leader commits an entry of an older term by counting its replicas (figure 8).",
    killers: [LOG],
  },
  {
    name: "vote-before-sync",
    file: "lib/consensus/raft/election.ts",
    find: "core.sendAfterSync(voteResponse(core, request, granted));",
    put: "core.send(voteResponse(core, request, granted));",
    breaks: "A vote is sent before the term and the vote are durable.",
    killers: [LOG],
  },
  {
    name: "vote-request-before-sync",
    file: "lib/consensus/raft/election.ts",
    find: "requestVotes(core, false, (request) => core.sendAfterSync(request));",
    put: "requestVotes(core, false, (request) => core.send(request));",
    breaks: "A candidate requests votes in a term that is not yet durable.",
    killers: [LOG],
  },
  {
    name: "own-vote-before-sync",
    file: "lib/consensus/raft/election.ts",
    find: "core.votes.clear();\n  core.resetElectionTimer();\n  // The request",
    put:
      "core.votes.clear();\n  core.votes.set(core.id, true);\n  core.resetElectionTimer();\n  // The request",
    breaks: "A candidate counts its own vote before it is durable.",
    killers: [LOG],
  },
  {
    name: "acknowledgement-before-sync",
    file: "lib/consensus/raft/follower.ts",
    find:
      'core.sendAfterSync({\n    kind: "append_response",\n    from: core.id,\n    to: request.from,',
    put: 'core.send({\n    kind: "append_response",\n    from: core.id,\n    to: request.from,',
    breaks: "A follower acknowledges entries before they are durable.",
    killers: [LOG],
  },
  {
    name: "vote-forgotten-on-stepping-down",
    file: "lib/consensus/raft/core.ts",
    find: "      this.vote = null;\n    }\n",
    put: "    }\n    this.vote = null;\n",
    breaks: "Stepping down within a term clears the vote that was cast in that term.",
    killers: [LOG],
  },
  {
    name: "pre-vote-counts-as-vote",
    file: "lib/consensus/raft/election.ts",
    find: 'if (core.role !== (response.preVote ? "pre_candidate" : "candidate")) return;\n' +
      "  const campaignTerm = response.preVote ? core.term + 1 : core.term;",
    put: 'if (core.role !== "pre_candidate" && core.role !== "candidate") return;\n' +
      '  const campaignTerm = core.role === "pre_candidate" ? core.term + 1 : core.term;',
    breaks: "A granted pre-vote counts as a vote.",
    killers: [LOG],
  },
  {
    name: "pre-vote-changes-term",
    file: "lib/consensus/raft/election.ts",
    find: "request.term > core.term && core.log.isUpToDate(request.last);\n    core.send(",
    put:
      "request.term > core.term && core.log.isUpToDate(request.last);\n    if (granted) core.becomeFollower(request.term, null);\n    core.send(",
    breaks: "A pre-vote increases the term of the replica that grants it.",
    killers: [LOG],
  },
  {
    name: "vote-counted-twice",
    file: "lib/consensus/raft/election.ts",
    find:
      "core.votes.set(response.from, response.granted || core.votes.get(response.from) === true);",
    put: "const voter = core.votes.get(response.from) === true\n" +
      "    ? core.membership.voters.find((id) => !core.votes.has(id)) ?? response.from\n" +
      "    : response.from;\n" +
      "  core.votes.set(voter, response.granted || core.votes.get(response.from) === true);",
    breaks: "A vote that arrives twice counts twice.",
    killers: [LOG],
  },
  {
    name: "late-append-removes-what-matches",
    file: "lib/consensus/raft/follower.ts",
    find: "return entry.index <= core.log.commit || core.log.matches(entry);",
    put: "return entry.index <= core.log.commit;",
    breaks: "A late append removes entries that match and were acknowledged.",
    killers: [LOG],
  },
  {
    name: "compacted-previous-index-conflicts",
    file: "lib/consensus/raft/follower.ts",
    find: "if (prev.index > log.commit && !log.matches(prev)) {",
    put: "if (!log.matches(prev)) {",
    breaks: "A compacted previous index is mistaken for a conflict.",
    killers: [LOG],
  },
  {
    name: "commit-beyond-what-matches",
    file: "lib/consensus/raft/follower.ts",
    find: "log.commitTo(Math.min(request.commit, matched));",
    put: "log.commitTo(request.commit);",
    breaks: "A follower commits up to the leader's commit index, not up to the last matched entry.",
    killers: [LOG],
  },
  {
    name: "late-answer-of-another-term",
    file: "lib/consensus/raft/raft.ts",
    find: "if (isCurrentTerm) onAppendResponse(core, message);",
    put: "onAppendResponse(core, message);",
    breaks: "An acknowledgement of an older term moves the progress of a follower.",
    killers: [LOG],
  },
  {
    name: "snapshot-drops-what-follows",
    file: "lib/consensus/raft/log.ts",
    find: "const keepsSuffix = this.matches(last);",
    put: "const keepsSuffix = false;",
    breaks: "An installed snapshot removes the entries that follow it and match.",
    killers: [LOG],
  },
  {
    name: "snapshot-keeps-what-conflicts",
    file: "lib/consensus/raft/log.ts",
    find: "const keepsSuffix = this.matches(last);",
    put: "const keepsSuffix = last.index <= this.last.index;",
    breaks: "Installing a snapshot keeps later entries that conflict with it.",
    killers: [LOG],
  },
  {
    name: "change-before-own-noop",
    file: "lib/consensus/raft/leader.ts",
    find: 'if (commit < leadership.noop && !busy) return core.reject(requestId, "not_ready");',
    put: "",
    breaks: "A leader changes the membership before its own no-op is committed.",
    killers: [LEADER],
  },
  {
    name: "two-changes-at-once",
    file: "lib/consensus/raft/leader.ts",
    find: 'if (busy) return core.reject(requestId, "membership_change_in_progress");',
    put: "",
    breaks: "A second membership change begins before the first is committed.",
    killers: [LEADER],
  },
  {
    name: "membership-from-commit-on",
    file: "lib/consensus/raft/core.ts",
    find: "return this.memberships.current;",
    put: "return this.memberships.committedAt(this.log.commit).membership;",
    breaks: "A membership takes effect when it is committed instead of when it is appended.",
    killers: [LEADER],
  },
  {
    name: "read-before-own-noop",
    file: "lib/consensus/raft/reads.ts",
    find: "if (log.commit < leadership.noop) {",
    put: "if (log.commit < 0) {",
    breaks: "A leader answers a read before its own no-op is committed.",
    killers: [LEADER],
  },
  {
    name: "read-confirmed-by-earlier-round",
    file: "lib/consensus/raft/reads.ts",
    find: "round: leadership.rounds.latest + 1,\n    }",
    put: "round: leadership.rounds.latest }",
    breaks: "A read is confirmed by responses to a heartbeat round that was sent before the read " +
      "arrived.",
    killers: [LEADER, "tests/consensus/raft/paper_services_test.ts"],
  },
  {
    name: "lease-without-end",
    file: "lib/consensus/raft/lease.ts",
    find: "return until !== null && nowMs < until;",
    put: "return until !== null;",
    breaks: "A leader trusts its lease after a pause.",
    killers: [LEADER],
  },
  {
    name: "lease-not-waited-for",
    file: "lib/consensus/raft/commit.ts",
    find: "if (core.nowMs < leadership.leaseWaitUntilMs) return;",
    put: "",
    breaks: "A new leader commits while an older lease may still be valid.",
    killers: [LEADER, "tests/consensus/raft/lease_random_test.ts"],
  },
  {
    name: "lease-not-waited-for-before-a-transfer",
    file: "lib/consensus/raft/leader.ts",
    find: "if (core.nowMs < leadership.leaseWaitUntilMs) return;",
    put: "",
    breaks: "After a leadership transfer, the new leader commits while an older lease may still " +
      "be valid.",
    killers: [LEADER],
  },
  {
    name: "lease-of-others-ignored",
    file: "lib/consensus/raft/leader.ts",
    find: "core.nowMs, core.reportedLeaseUntilMs);",
    put: "core.nowMs, core.options.leaseMs > 0 ? core.reportedLeaseUntilMs : 0);",
    breaks: "A replica with leases disabled ignores the leases that its voters report.",
    killers: [LEADER, "tests/consensus/raft/lease_random_test.ts"],
  },
  {
    name: "pre-vote-deadlock",
    file: "lib/consensus/raft/raft.ts",
    find: "default:\n" +
      "      if (message.term > core.term) core.becomeFollower(message.term, null);\n" +
      "      return onOtherMessage",
    put: "default:\n" + '      if (message.term > core.term && message.kind !== "vote_response") ' +
      "core.becomeFollower(message.term, null);\n" + "      return onOtherMessage",
    breaks: "A replica with a long log and a low term and one with a short log and a high term " +
      "refuse each other's pre-votes forever.",
    killers: [LEADER],
  },
  {
    name: "deaf-leader-stays",
    file: "lib/consensus/raft/leader.ts",
    find: "const remainsLeader = hasActiveQuorum(core, leadership) &&",
    put: "const remainsLeader =",
    breaks: "A leader that can send but receives nothing does not step down.",
    killers: [LEADER],
  },
  {
    name: "check-quorum-counts-arrivals",
    file: "lib/consensus/raft/leader.ts",
    find: "const contact = quorumValue(core.membership, core.graceContactOf);",
    put: "const contact = quorumValue(core.membership, (id) => " +
      "Math.max(core.graceContactOf(id), leadership.progress.get(id)?.lastHeardMs ?? 0));",
    breaks: "A leader behind a slow link stays, and limits its group to the speed of that link.",
    killers: [CHECK_QUORUM],
  },
  {
    name: "lease-counts-arrivals",
    file: "lib/consensus/raft/replication.ts",
    find: "progress.recordResponse(round, leadership.rounds.sentMs(round));",
    put: "progress.recordResponse(round, core.nowMs);",
    breaks: "Responses that waited during a pause renew the lease of a replaced leader.",
    killers: [CHECK_QUORUM],
  },
  {
    name: "no-stickiness",
    file: "lib/consensus/raft/election.ts",
    find: "const refused = !request.transfer && isSticky(core);",
    put: "const refused = false;",
    breaks: "A replica with a live leader supports another candidate, so removed replicas can " +
      "disrupt the group.",
    killers: [LEADER],
  },
  {
    name: "removal-not-told",
    file: "lib/consensus/raft/election.ts",
    find: "  notifyIfRemoved(core, request.from);\n",
    put: "",
    breaks: "A replica that missed its own removal requests votes forever.",
    killers: ["tests/consensus/raft/removal_test.ts"],
  },
  {
    name: "lagging-removal-notice",
    file: "lib/consensus/raft/removal.ts",
    find: "if (isLater(idAt(core, core.memberships.index), notice.membership)) return;",
    put: "",
    breaks: "A removal notice from a lagging replica stops a replica that was added again.",
    killers: ["tests/consensus/raft/removal_test.ts"],
  },
  {
    name: "joint-commit-by-new-voters",
    file: "lib/consensus/raft/commit.ts",
    find: "const stored = quorumValue(core.membership, core.matchOf);",
    put:
      "const stored = quorumValue({ voters: core.membership.voters, outgoing: [] }, core.matchOf);",
    breaks: "In a joint configuration, the new voters alone can commit.",
    killers: [RANDOM],
  },
  {
    name: "only-voter-commits-alone",
    file: "lib/consensus/raft/commit.ts",
    find: "const index = limitToLearners(core, leadership, stored);",
    put: "const index = stored;",
    breaks: "The first of two servers acknowledges a write that the second has not stored.",
    killers: ["tests/server/two_servers_test.ts"],
  },
  {
    name: "joint-vote-by-new-voters",
    file: "lib/consensus/raft/election.ts",
    find: "quorumVote(core.membership, (id)",
    put: "quorumVote({ voters: core.membership.voters, outgoing: [] }, (id)",
    breaks: "In a joint configuration, the new voters alone can elect a leader.",
    killers: [RANDOM],
  },
  {
    name: "joint-value-of-one-half",
    file: "lib/consensus/raft/quorum.ts",
    find: "return Math.min(incoming, majorityValue(config.outgoing, valueOf));",
    put: "return incoming;",
    breaks: "The value that a joint quorum has reached is computed from the new voters only.",
    killers: [QUORUM],
  },
  {
    name: "half-is-a-majority",
    file: "lib/consensus/raft/quorum.ts",
    find: "const needed = (voters.length >> 1) + 1;",
    put: "const needed = (voters.length + 1) >> 1;",
    breaks: "Two of four voters elect a leader.",
    killers: [QUORUM],
  },
  {
    name: "learner-of-the-next-configuration-lost",
    file: "lib/consensus/raft/membership.ts",
    find: "const learners = sortedUnion(joint.learners, joint.learnersNext);",
    put: "const learners = joint.learners;",
    breaks: "A voter that becomes a learner is removed instead.",
    killers: [QUORUM],
  },
  {
    name: "own-copy-counts-unsynced",
    file: "lib/consensus/raft/core.ts",
    find: "id === this.id ? this.durability.index : this.leadership?.progress.get(id)?.match ?? 0;",
    put: "id === this.id ? this.log.last.index : this.leadership?.progress.get(id)?.match ?? 0;",
    breaks: "A leader counts its own entry before it is durable.",
    killers: [RANDOM],
  },
  {
    name: "late-sync-vouches-for-replaced-tail",
    file: "lib/consensus/raft/durability.ts",
    find: "    for (const ready of this.unsynced) ready.last = Math.min(ready.last, last);\n",
    put: "",
    breaks: "The sync of a log tail that has since been replaced marks the new tail as durable.",
    killers: [LOG],
  },
  {
    name: "removed-tail-leaves-its-membership",
    file: "lib/consensus/raft/follower.ts",
    find: "  core.memberships.truncate(from);\n",
    put: "",
    breaks: "A membership stays in effect after its entry was truncated.",
    killers: [RANDOM],
  },
  {
    name: "late-read-applies-replaced-tail",
    file: "lib/consensus/raft/raft.ts",
    find: "entries[count].index <= limit && log.matches(entries[count])",
    put: "entries[count].index <= limit",
    breaks: "A late read of the store applies a tail that was replaced.",
    killers: ["tests/consensus/raft/late_read_test.ts"],
  },
  {
    name: "late-read-sends-replaced-tail",
    file: "lib/consensus/raft/replication.ts",
    find: "  while (count > 0 && !core.log.matches(entries[count - 1])) count -= 1;\n",
    put: "",
    breaks: "A late read of the store sends a tail that was replaced.",
    killers: ["tests/consensus/raft/late_read_test.ts"],
  },
  {
    name: "former-life-acknowledges",
    file: "lib/consensus/raft/replication.ts",
    find: "if (response.round < progress.sinceRound) return;\n" +
      "  recordContact(core, leadership, progress, response.round);\n" + "  if (response.match",
    put: "recordContact(core, leadership, progress, response.round);\n  if (response.match",
    breaks: "An acknowledgement from before a replica's removal counts after it was added again.",
    killers: ["tests/consensus/raft/previous_incarnation_test.ts"],
  },
  {
    name: "leader-commits-by-heartbeat-beyond-match",
    file: "lib/consensus/raft/heartbeat.ts",
    find: "const commit = Math.min(log.commit, follower.match);",
    put: "const commit = log.commit;",
    breaks: "A heartbeat commits entries that the follower received from another leader.",
    killers: [RANDOM, "tests/consensus/raft/paper_consensus_test.ts"],
  },
];
