/**
 * This module lists the mistakes that the grader must find. Each is a switch of `student_raft.ts`
 * or `student_kv.ts`, listed under the first assignment that covers its rule.
 */

import type { CourseRule } from "../../../lib/course/scenarios/course_rules.ts";

export interface Mistake {
  readonly name: string;
  readonly assignment: string;
  /** The rule that the message must name. */
  readonly rule: CourseRule;
  /** A scenario of the assignment that finds the mistake with the default seeds. */
  readonly scenario: string;
  /** The switch of a correct variant that is turned on as well. */
  readonly variant?: string;
}

function of(assignment: string, rows: Record<string, readonly [CourseRule, string]>): Mistake[] {
  return Object.entries(rows).map(([name, [rule, scenario]]) => ({
    name,
    assignment,
    rule,
    scenario,
  }));
}

function beside(...variants: string[]): (mistake: Mistake) => Mistake[] {
  return (mistake) => variants.map((variant) => ({ ...mistake, variant }));
}

export const RAFT_MISTAKES: readonly Mistake[] = [
  ...of("election", {
    term_not_incremented: ["newTerm", "initial election"],
    own_vote_forgotten: ["oneVote", "two candidates"],
    own_vote_not_counted: ["leaderElection", "re-election"],
    votes_twice: ["oneVote", "two candidates"],
    vote_not_cleared: ["leaderElection", "re-election"],
    heartbeat_clears_vote: ["oneVote", "two candidates"],
    stepping_down_clears_vote: ["oneVote", "two candidates"],
    loser_keeps_campaigning: ["candidateFollows", "two candidates"],
    votes_in_old_term: ["staleRequests", "old messages"],
    obeys_old_leader: ["staleRequests", "old messages"],
    counts_votes_of_old_terms: ["staleResponses", "late votes"],
    follower_counts_votes: ["staleResponses", "late votes"],
    counts_refused_votes: ["oneLeader", "two candidates"],
    counts_lost_calls: ["majorityVotes", "an even split"],
    counts_a_voter_twice: ["majorityVotes", "an even split"],
    half_is_a_majority: ["majorityVotes", "an even split"],
    one_peer_at_a_time: ["leaderElection", "many elections"],
    fixed_timeout: ["leaderElection", "initial election"],
    no_second_election: ["leaderElection", "an even split"],
    single_heartbeat: ["heartbeats", "initial election"],
    heartbeat_ignored: ["heartbeats", "initial election"],
    keeps_leading: ["higherTerm", "a deposed leader"],
    response_term_ignored: ["higherTerm", "a deposed leader"],
    echoes_request_term: ["higherTerm", "a deposed leader"],
    heartbeat_term_ignored: ["higherTerm", "a missed term"],
    deposed_leader_has_no_timer: ["electionTimer", "a deposed leader"],
    adopts_lower_term: ["monotonicTerms", "old messages"],
  }),
  ...of("log", {
    follower_accepts_commands: ["leaderAppends", "basic agreement"],
    start_returns_wrong_index: ["leaderAppends", "basic agreement"],
    votes_for_any_log: ["upToDate", "rejoin of a partitioned leader"],
    compares_only_lengths: ["upToDate", "rejoin of a partitioned leader"],
    compares_only_terms: ["upToDate", "a lagging candidate"],
    demands_term_and_length: ["upToDate", "rejoin of a partitioned leader"],
    previous_term_ignored: ["consistencyCheck", "a diverged follower"],
    accepts_gaps: ["consistencyCheck", "a lagging follower"],
    heartbeat_skips_check: ["consistencyCheck", "a diverged follower"],
    overwrites_without_truncating: ["conflicts", "a conflicting suffix"],
    keeps_conflicts: ["conflicts", "a conflicting suffix"],
    keeps_first_entry: ["conflicts", "a conflicting suffix"],
    always_truncates: ["keepMatching", "late appends"],
    appends_duplicates: ["keepMatching", "hostile links"],
    applies_on_receipt: ["majorityCommit", "no agreement without a majority"],
    commits_without_majority: ["majorityCommit", "follower failure"],
    waits_for_all: ["majorityCommit", "follower failure"],
    commits_old_terms: ["oldTermCommit", "an entry of an old term"],
    checks_term_of_last_entry: ["oldTermCommit", "an old entry before a new one"],
    commit_not_announced: ["logReplication", "basic agreement"],
    commit_index_falls: ["inOrder", "hostile links"],
    applies_only_newest: ["inOrder", "concurrent starts"],
    match_index_not_reset: ["leaderState", "elected again"],
    accepts_old_acknowledgements: ["leaderState", "elected again"],
    match_index_from_own_log: ["matchIndex", "late acknowledgements"],
    next_index_never_lowered: ["logReplication", "a diverged follower"],
    slow_backtracking: ["fastBacktracking", "a long conflict"],
    resends_whole_log: ["economy", "bytes"],
    heartbeat_flood: ["economy", "not too many RPCs"],
  }),
  ...of("persistence", {
    term_not_persisted: ["durable", "persistence 1"],
    learned_term_not_persisted: ["durable", "a learned term"],
    vote_not_persisted: ["durable", "two candidates and a restart"],
    own_vote_not_persisted: ["durable", "two candidates and a restart"],
    follower_log_not_persisted: ["durable", "persistence 3"],
    leader_log_not_persisted: ["durable", "persistence 3"],
    persists_late: ["durable", "two candidates and a restart"],
    last_applied_persisted: ["inOrder", "persistence 1"],
  }),
  ...of("snapshots", {
    never_compacts: ["compaction", "snapshots: basic"],
    never_sends_snapshots: ["sendSnapshot", "snapshots: disconnect"],
    snapshot_not_applied: ["sendSnapshot", "snapshots: disconnect"],
    installs_stale_snapshot: ["staleSnapshot", "snapshots: unreliable"],
    installed_snapshot_not_saved: ["durableSnapshot", "snapshots: crash"],
    snapshot_not_restored: ["durableSnapshot", "restart after snapshot"],
    snapshot_term_lost: ["durableSnapshot", "a vote after a snapshot"],
    snapshot_keeps_conflicts: ["snapshotLog", "a vote after a snapshot"],
    adopts_term_of_snapshot_response: ["staleResponses", "a vote after a snapshot"],
    installs_first_chunk: ["snapshotChunks", "snapshots: disconnect"],
    chunk_offset_ignored: ["snapshotChunks", "snapshots: unreliable"],
  }),
  ...of("key-value", {
    waits_for_heartbeat: ["promptResponse", "kv: speed"],
  }),
  ...of("leases", {
    never_reads_locally: ["leaseReads", "leases: a leader reads alone"],
    follower_reads: ["leaseReads", "leases: a leader reads alone"],
    reads_without_lease: ["leaseExpiry", "leases: a leader reads alone"],
    lease_too_long: ["leaseExpiry", "leases: a leader reads alone"],
    lease_from_one_follower: ["leaseExpiry", "leases: a leader of a minority"],
    lease_from_response_time: ["leaseExpiry", "leases: late responses"],
    votes_during_lease: ["leasePromise", "leases: one cut link"],
    lease_promise_forgotten: ["leasePromise", "leases: one cut link"],
    reads_before_first_commit: ["leaseCommit", "leases: an unannounced commit"],
  }),
  ...of("rules", {
    starts_in_term_one: ["initialState", "rules: votes"],
    repeated_vote_refused: ["grantVote", "rules: votes"],
    vote_does_not_restart_timer: ["electionTimer", "rules: the election timer"],
    refused_vote_restarts_timer: ["electionTimer", "rules: the election timer"],
    rejection_does_not_restart_timer: ["electionTimer", "rules: the election timer"],
    candidate_never_follows: ["candidateFollows", "rules: a lost election"],
    no_initial_heartbeat: ["heartbeats", "rules: a leader"],
    next_index_starts_at_one: ["leaderState", "rules: a leader"],
    commits_to_end_of_own_log: ["followerCommit", "rules: a follower commits"],
    installs_snapshot_of_old_leader: ["staleRequests", "rules: a snapshot"],
    snapshot_does_not_restart_timer: ["electionTimer", "rules: a snapshot"],
    snapshot_discards_suffix: ["snapshotLog", "rules: the log after a snapshot"],
    old_chunks_kept: ["snapshotChunks", "rules: a snapshot in chunks"],
  }),
];

/** Whether and when these mistakes do harm depends on the design around them. */
export const MISTAKES_IN_VARIANTS: readonly Mistake[] = [
  ...of("election", { stepping_down_clears_vote: ["oneVote", "two candidates"] })
    .flatMap(beside("patient_leader", "short_timeouts")),
  ...of("election", { loser_keeps_campaigning: ["candidateFollows", "two candidates"] })
    .flatMap(beside("short_timeouts")),
  ...of("log", { commits_to_end_of_own_log: ["followerCommit", "a diverged follower"] })
    .flatMap(beside("small_batches", "empty_heartbeats")),
  ...of("snapshots", {
    snapshot_keeps_conflicts: ["snapshotLog", "a vote after a snapshot"],
    adopts_term_of_snapshot_response: ["staleResponses", "a vote after a snapshot"],
  }).flatMap(beside("no_ops", "pre_vote", "snapshot_chunks")),
  ...of("rules", { snapshot_keeps_conflicts: ["snapshotLog", "rules: the log after a snapshot"] }),
];

export const SERVICE_MISTAKES: readonly Mistake[] = of("key-value", {
  no_sessions: ["exactlyOnce", "kv: one key"],
  duplicates_checked_on_arrival: ["exactlyOnce", "kv: a repeated command"],
  one_session_for_all: ["linearizable", "kv: one key"],
  any_server_reads: ["linearizable", "kv: one partition"],
  leader_reads: ["linearizable", "kv: one partition"],
  responds_before_commit: ["linearizable", "kv: one partition"],
  trusts_the_index: ["linearizable", "kv: a lost command"],
  append_replaces: ["operations", "kv: basic"],
  missing_key_is_null: ["operations", "kv: basic"],
  polls_for_results: ["promptResponse", "kv: speed"],
  never_snapshots: ["snapshotThreshold", "kv: snapshots: sizes"],
  snapshots_when_disabled: ["snapshotThreshold", "kv: 5 unreliable"],
  snapshot_ignored: ["serviceSnapshot", "kv: snapshots: recover"],
  sessions_not_in_snapshot: ["serviceSnapshot", "kv: snapshots: recover, unreliable"],
  remembers_every_request: ["serviceSnapshot", "kv: snapshots: sizes"],
});
