/** This module states the rules that the scenarios check, and defines the error for a broken one. */

import { AssertionError } from "@std/assert";
import { type Rule, RULES } from "../../verify/failure/rules.ts";

const rule = (source: string, title: string): Rule => ({ title, source });

export const COURSE_RULES = {
  ...RULES,
  leaderElection: rule(
    "section 5.2",
    "A majority without a leader elects one: after a random timeout, a server counts its own " +
      "vote and asks all others at once, and each new term frees every vote.",
  ),
  initialState: rule("figure 2", "A new server starts as a follower in term 0."),
  messageFormat: rule(
    "trilog.d.ts",
    "This assignment uses only the messages RaftRequest and RaftResponses.",
  ),
  oneLeader: rule(
    "figure 3",
    "A term has at most one leader, because a server votes once in it, and only granted votes count.",
  ),
  newTerm: rule("figure 2", "A server increments its term when it starts an election."),
  majorityVotes: rule(
    "figure 2",
    "A server leads a term only after a majority of different servers has granted it a vote in " +
      "that term.",
  ),
  grantVote: rule(
    "figure 2",
    "A server grants its vote if it has voted for no other candidate in that term, and the " +
      "candidate's log is up to date.",
  ),
  higherTerm: rule(
    "figure 2",
    "Every request and response carries its sender's term, and a server that sees a higher term " +
      "adopts it and becomes a follower.",
  ),
  staleRequests: rule(
    "section 5.1",
    "A server rejects a request of an earlier term, and changes neither its state nor its timer.",
  ),
  staleResponses: rule(
    "section 5.1",
    "A server ignores a response to a request of an earlier term.",
  ),
  heartbeats: rule(
    "figure 2",
    "A leader sends heartbeats from the moment of its election, and they restart its followers' " +
      "election timers.",
  ),
  electionTimer: rule(
    "figure 2",
    "A follower starts an election unless it hears from the current leader or grants a vote.",
  ),
  candidateFollows: rule(
    "figure 2",
    "A candidate that hears from the leader of its term becomes a follower.",
  ),
  upToDate: rule(
    "section 5.4.1",
    "A server votes only for a candidate whose log is at least as up to date as its own: the " +
      "later last term wins, and with equal terms the longer log.",
  ),
  leaderAppends: rule(
    "figure 2",
    "Only a leader accepts a command. It appends the command unchanged, and returns its index.",
  ),
  consistencyCheck: rule(
    "figure 2",
    "A follower rejects AppendEntries, even an empty one, unless it has an entry of prevLogTerm " +
      "at prevLogIndex.",
  ),
  conflicts: rule(
    "figure 2",
    "A follower deletes an entry that conflicts with a new one, and all entries after it.",
  ),
  keepMatching: rule(
    "figure 2",
    "A follower keeps the entries that do not conflict, and appends only those that it lacks.",
  ),
  followerCommit: rule(
    "figure 2",
    "A follower raises its commit index to the lower of leaderCommit and the index of the " +
      "request's last entry.",
  ),
  majorityCommit: rule(
    "figure 2",
    "An entry of the leader's term is committed as soon as a majority has it, and is not applied " +
      "before.",
  ),
  oldTermCommit: rule(
    "section 5.4.2",
    "A leader never commits an entry of an earlier term by counting its replicas.",
  ),
  leaderState: rule(
    "figure 2",
    "Each election resets nextIndex to the end of the leader's log and matchIndex to 0, and only " +
      "responses of the new term change them.",
  ),
  matchIndex: rule(
    "figure 2",
    "A successful response confirms only the entries up to the end of its own request.",
  ),
  logReplication: rule(
    "section 5.3",
    "A leader lowers nextIndex after a rejection, and resends its entries and its commit index " +
      "until all servers have them.",
  ),
  fastBacktracking: rule(
    "section 5.3",
    "After a rejection, a leader skips all conflicting entries of a term at once.",
  ),
  economy: rule(
    "section 5.3",
    "A leader sends only the entries from nextIndex on, and at most 30 heartbeats a second to " +
      "each follower.",
  ),
  durable: rule(
    "figure 2",
    "A server persists its term, its vote and its log before it responds or relies on them.",
  ),
  compaction: rule("section 7", "A server discards the entries that its snapshot covers."),
  sendSnapshot: rule(
    "section 7",
    "A leader sends its snapshot to a follower that needs discarded entries, and the follower " +
      "resets its service with it.",
  ),
  durableSnapshot: rule(
    "figure 13",
    "A server persists each snapshot with its last index and term, and applies it first after a " +
      "restart.",
  ),
  staleSnapshot: rule("figure 13", "A server ignores a snapshot of entries that it has applied."),
  snapshotLog: rule(
    "figure 13",
    "A follower keeps the entries after a snapshot if it has the snapshot's last entry, and " +
      "otherwise discards its whole log.",
  ),
  snapshotChunks: rule(
    "figure 13",
    "A follower starts a new snapshot at offset 0, writes each chunk at its offset, and installs " +
      "the snapshot unchanged once it is done.",
  ),
  leaseReads: rule(
    "thesis 6.4.1",
    "A leader, and no other server, reads locally while a majority keeps responding to it.",
  ),
  leaseExpiry: rule(
    "thesis 6.4.1",
    "A lease ends leaseMs after the leader sent a request that a majority has responded to.",
  ),
  leasePromise: rule(
    "thesis 6.4.1",
    "A new leader commits nothing while an earlier lease may last, even if its voters have " +
      "restarted.",
  ),
  leaseCommit: rule(
    "thesis 6.4",
    "A new leader reads locally only after it has applied all that earlier leaders committed.",
  ),
  freshReads: rule("thesis 6.4", "A local read sees every command that any server has applied."),
  linearizable: rule(
    "section 8",
    "A request is answered only when its own command is applied, so a read returns the result " +
      "of all earlier writes.",
  ),
  exactlyOnce: rule(
    "section 8",
    "When it applies a command, a service skips it if it has applied that sequence number of " +
      "that client.",
  ),
  operations: rule(
    "kv.ts",
    'A put replaces a value, an append extends it, and a get returns it, or "" if there is none.',
  ),
  promptResponse: rule(
    "section 8",
    "A leader replicates a command at once, and the service responds as soon as it is applied.",
  ),
  serviceSnapshot: rule(
    "section 7",
    "A service's snapshot holds its data and each client's latest request, and replaces both " +
      "when it is applied.",
  ),
  snapshotThreshold: rule(
    "kv.ts",
    "A service takes a snapshot when the state exceeds snapshotAtBytes, and never if that is null.",
  ),
} as const satisfies Readonly<Record<string, Rule>>;

export type CourseRule = keyof typeof COURSE_RULES;

/** A failed check. The message says what was observed. */
export class BrokenRule extends AssertionError {
  /** The rule that the failed stage tests, if that is not the rule of its scenario. */
  testedRule?: CourseRule;

  constructor(readonly rule: CourseRule, observation: string) {
    super(observation);
  }
}

export function check(
  condition: boolean,
  rule: CourseRule,
  observation: string,
): asserts condition {
  if (!condition) throw new BrokenRule(rule, observation);
}

/** Runs a stage of a scenario that tests another rule than the rest of it. */
export async function testing(rule: CourseRule, stage: () => Promise<void>): Promise<void> {
  try {
    await stage();
  } catch (thrown) {
    if (thrown instanceof BrokenRule) thrown.testedRule = rule;
    throw thrown;
  }
}

/** Returns a rule as a sentence that ends with its source. */
export function ruleText(name: CourseRule): string {
  const { title, source } = COURSE_RULES[name];
  return `${title.slice(0, -1)} (${source}).`;
}
