/**
 * This module models one server of the specification, and the actions that may change its
 * variables.
 */

import { adopted, isSame, SpecDisk } from "./disk.ts";
import type {
  ReadyEvent,
  Restart,
  SpecEntry,
  SpecMessage,
  SpecState,
  Step,
  Variables,
} from "./trace.ts";
import { NotAllowed, requireAllowed, type World } from "./world.ts";

/** The state of a server at some moment since its messages were last collected. */
interface Moment {
  readonly term: number;
  readonly state: SpecState;
  readonly commit: number;
  readonly last: string;
}

export class SpecServer {
  private term = 0;
  private vote: string | null = null;
  private state: SpecState = "Follower";
  private commit = 0;
  private log: SpecEntry[] = [];
  private readonly votesGranted = new Set<string>();
  private readonly matchIndex = new Map<string, number>();
  private readonly disk = new SpecDisk();
  private moments: Moment[] = [];

  constructor(private readonly world: World, private readonly id: string) {}

  /**
   * Performs Restart. The term, the vote and the log come from the disk, and all other variables
   * are reset.
   */
  restart(found: Restart): void {
    const { committed } = this.world;
    const log = this.disk.recover(found, committed);
    requireAllowed(log !== null, `Restart: the disk of ${this.id} holds another term, vote or log`);
    this.log = log;
    this.term = found.currentTerm;
    this.vote = found.votedFor;
    this.state = "Follower";
    this.commit = found.commitIndex;
    this.votesGranted.clear();
    this.matchIndex.clear();
    this.checkCommitted();
    this.requireEqual(found);
    this.moments = [this.moment()];
  }

  /** Checks that the changes of a step correspond to a sequence of actions. */
  step(event: Step): void {
    const { input } = event;
    if ("sequence" in input) this.disk.synced(input.sequence, this.world.committed);
    if ("message" in input) this.receive(input.message, event);
    if (event.currentTerm === this.term + 1 && event.state === "Candidate") this.timeout();
    if (this.state === "Candidate" && event.state === "Leader") this.becomeLeader(event);
    if ("value" in input && event.last[0] === this.log.length + 1) this.clientRequest(input.value);
    if (this.state === "Leader" && event.commitIndex > this.commit) {
      this.advanceCommitIndex(event.commitIndex);
    }
    const isFollower = event.state === "Follower" && event.currentTerm === this.term;
    if (isFollower && this.state !== "Follower") {
      this.state = "Follower";
      this.world.countAction("StepDown");
    }
    this.requireEqual(event);
    this.checkCommitted();
    this.moments.push(this.moment());
  }

  /** Checks the writes and the outgoing messages of a server. */
  ready(event: ReadyEvent): void {
    for (const [index, term, value] of event.entries) {
      const isOwn = isSame(this.log[index - 1], [term, value]);
      requireAllowed(isOwn, `${this.id} writes entry ${index} that is not in its log`);
    }
    for (const message of event.sent) {
      const fault = this.faultOf(message);
      requireAllowed(fault === null, `${this.id} may not send ${message.mtype}: ${fault}`);
    }
    if (event.mustSync) this.disk.write(event);
    this.moments = [this.moment()];
  }

  // The following methods are the actions of the specification.

  private timeout(): void {
    if (this.state === "Leader") throw new NotAllowed("Timeout: a leader does not campaign");
    this.term += 1;
    this.state = "Candidate";
    this.votesGranted.clear();
    // This is RequestVote(i, i) and its response.
    this.voteFor(this.id);
    this.votesGranted.add(this.id);
    this.world.countAction("Timeout");
  }

  private voteFor(candidate: string): void {
    const { id, term } = this;
    const key = `${id}/${term}`;
    const before = this.world.votes.get(key) ?? candidate;
    requireAllowed(
      before === candidate,
      `${id} voted for ${before} and ${candidate} in term ${term}`,
    );
    this.world.votes.set(key, candidate);
    this.vote = candidate;
  }

  private becomeLeader({ last: [lastIndex] }: Step): void {
    const { leaders } = this.world;
    const voters = [...this.votesGranted];
    requireAllowed(
      this.world.isQuorum(voters),
      `BecomeLeader: only ${voters} voted for ${this.id}`,
    );
    const known = leaders.get(this.term) ?? this.id;
    if (known !== this.id) throw new NotAllowed(`${known} leads term ${this.term} already`);
    leaders.set(this.term, this.id);
    this.state = "Leader";
    this.matchIndex.clear();
    this.world.countAction("BecomeLeader");
    // A leader that raises the feature level does so before its no-op.
    if (lastIndex === this.log.length + 2) this.clientRequest("membership");
    this.clientRequest("noop");
  }

  private clientRequest(value: string): void {
    if (this.state !== "Leader") throw new NotAllowed("ClientRequest: only a leader appends");
    this.log.push([this.term, value]);
    this.world.countAction("ClientRequest");
  }

  /**
   * Only an entry of the leader's own term is committed by counting replicas (Raft paper, section
   * 5.4.2).
   */
  private advanceCommitIndex(to: number): void {
    const { log, term } = this;
    requireAllowed(
      log[to - 1]?.[0] === term,
      `AdvanceCommitIndex: entry ${to} is not of term ${term}`,
    );
    const holders = [...this.matchIndex].filter(([, match]) => match >= to).map(([id]) => id);
    if (this.disk.durableIndex(this.log) >= to) holders.push(this.id);
    requireAllowed(
      this.world.isQuorum(holders),
      `AdvanceCommitIndex: only ${holders} hold entry ${to}`,
    );
    this.commit = to;
    this.world.committed.push(...log.slice(this.world.committed.length, to));
    this.world.countAction("AdvanceCommitIndex");
  }

  private receive(message: SpecMessage, after: Variables): void {
    const { mtype, mterm } = message;
    // Any message may be dropped. A vote request is dropped if the server has a live leader, or if
    // it changes nothing.
    const mayUpdate = mtype !== "PreVoteRequest" && mterm > this.term;
    if (mayUpdate && after.currentTerm >= mterm) {
      this.term = mterm;
      this.vote = null;
      this.state = "Follower";
      this.world.countAction("UpdateTerm");
    }
    if (mtype === "RequestVoteRequest") this.handleRequestVote(message, after);
    else if (mtype === "RequestVoteResponse") this.handleVote(message);
    else if (mtype === "AppendEntriesRequest") this.handleAppendEntries(message);
    else if (mtype === "AppendEntriesResponse") this.handleMatch(message);
    else if (mtype === "Heartbeat") this.handleHeartbeat(message);
    else if (mtype === "InstallSnapshot") this.installSnapshot(message);
  }

  private handleRequestVote(message: SpecMessage, after: Variables): void {
    const { msource, mterm, mlastLogIndex, mlastLogTerm } = message;
    const granted = mterm === this.term && after.votedFor === msource && this.vote === null;
    if (!granted) return;
    const [, lastTerm] = this.lastOf();
    const logOk = mlastLogTerm! > lastTerm ||
      (mlastLogTerm === lastTerm && mlastLogIndex! >= this.log.length);
    if (!logOk) throw new NotAllowed(`a vote for ${msource}, whose log is behind ${this.id}'s`);
    this.voteFor(msource);
    this.world.countAction("HandleRequestVoteRequest");
  }

  private handleVote({ msource, mterm, mvoteGranted }: SpecMessage): void {
    if (this.state !== "Candidate" || mterm !== this.term || !mvoteGranted) return;
    this.votesGranted.add(msource);
    this.world.countAction("HandleRequestVoteResponse");
  }

  private handleMatch({ msource, mterm, msuccess, mmatchIndex }: SpecMessage): void {
    if (this.state !== "Leader" || mterm !== this.term || !msuccess) return;
    this.matchIndex.set(msource, Math.max(this.matchIndex.get(msource) ?? 0, mmatchIndex!));
    this.world.countAction("HandleAppendEntriesResponse");
  }

  /**
   * Handles a message from a leader, and returns whether that leader has the server's term. A
   * candidate then becomes a follower.
   */
  private follow(mterm: number): boolean {
    if (mterm !== this.term) return false;
    if (this.state === "Leader") throw new NotAllowed(`two leaders in term ${mterm}`);
    this.state = "Follower";
    return true;
  }

  private handleAppendEntries(message: SpecMessage): void {
    const { mterm, mprevLogIndex: prev, mprevLogTerm, mentries, mcommitIndex } = message;
    if (!this.follow(mterm)) return;
    const logOk = prev! <= this.commit || this.log[prev! - 1]?.[0] === mprevLogTerm;
    this.world.countAction(`HandleAppendEntriesRequest, ${logOk ? "accepted" : "rejected"}`);
    if (!logOk) return;
    for (const [at, entry] of mentries!.entries()) this.appendEntry(prev! + at + 1, entry);
    const matched = Math.max(prev! + mentries!.length, this.commit);
    this.commit = Math.max(this.commit, Math.min(mcommitIndex!, matched));
  }

  private appendEntry(index: number, entry: SpecEntry): void {
    const own = this.log[index - 1];
    if (own !== undefined && own[0] === entry[0]) return;
    requireAllowed(index > this.commit, `${this.id} would truncate its log below its commit index`);
    this.log.length = index - 1;
    this.log.push(entry);
  }

  /**
   * Handles a heartbeat as an empty AppendEntries that follows the entries which the leader knows
   * to match.
   */
  private handleHeartbeat({ mterm, mcommitIndex }: SpecMessage): void {
    if (!this.follow(mterm)) return;
    this.commit = Math.max(this.commit, mcommitIndex!);
    this.world.countAction("Heartbeat");
  }

  /**
   * Installs a snapshot in place of the AppendEntries that would extend the committed log to the
   * snapshot's end.
   */
  private installSnapshot({ mlastIndex, mlastTerm }: SpecMessage): void {
    if (this.state === "Leader" || mlastIndex! <= this.commit) return;
    const { committed } = this.world;
    const isCommitted = committed[mlastIndex! - 1]?.[0] === mlastTerm;
    requireAllowed(isCommitted, `the snapshot at ${mlastIndex} is not of the committed log`);
    this.state = "Follower";
    this.log = adopted(this.log, [mlastIndex!, mlastTerm!], committed);
    this.commit = mlastIndex!;
    this.world.countAction("InstallSnapshot");
  }

  // The following methods check the invariants.

  private requireEqual({ currentTerm, votedFor, state, commitIndex, last }: Variables): void {
    const allowed = [this.term, this.vote, this.state, this.commit, ...this.lastOf()];
    const seen = [currentTerm, votedFor, state, commitIndex, ...last];
    const names = ["currentTerm", "votedFor", "state", "commitIndex", "Len(log)", "LastTerm(log)"];
    for (const [at, name] of names.entries()) {
      if (allowed[at] === seen[at]) continue;
      throw new NotAllowed(`${name} of ${this.id} is ${seen[at]}; allowed is ${allowed[at]}`);
    }
  }

  /** Checks that every entry which the server considers committed was committed by a leader. */
  private checkCommitted(): void {
    const { id, commit, log, world: { committed } } = this;
    const end = Math.min(committed.length, log.length);
    requireAllowed(commit <= end, `commitIndex ${commit} of ${id} is beyond what is committed`);
    const agrees = commit === 0 || isSame(log[commit - 1], committed[commit - 1]);
    requireAllowed(agrees, `entry ${commit} of ${id} is committed and differs`);
  }

  private faultOf(message: SpecMessage): string | null {
    const { mtype, mterm, mdest } = message;
    const was = (state: SpecState) =>
      this.moments.filter((moment) => moment.state === state && moment.term === mterm);
    switch (mtype) {
      case "RequestVoteRequest": {
        const last = `${message.mlastLogIndex}@${message.mlastLogTerm}`;
        return was("Candidate").some((moment) => moment.last === last) ? null : "no such candidate";
      }
      case "RequestVoteResponse":
        if (!message.mvoteGranted) return null;
        return this.world.votes.get(`${this.id}/${mterm}`) === mdest ? null : "no such vote";
      case "AppendEntriesRequest":
        if (was("Leader").length === 0) return "it does not lead that term";
        return this.state === "Leader" && this.term === mterm ? this.entriesFault(message) : null;
      case "AppendEntriesResponse":
        return message.mmatchIndex! <= this.log.length ? null : "its log is shorter";
      case "Heartbeat":
        return was("Leader").some(({ commit }) => commit >= message.mcommitIndex!)
          ? null
          : "no leader with that commit index";
      default:
        return null;
    }
  }

  private entriesFault({ mprevLogIndex: prev, mprevLogTerm, mentries, mcommitIndex }: SpecMessage) {
    if (this.lastOf(prev!)[1] !== mprevLogTerm) return "the entry before is another";
    const others = mentries!.some((entry, at) => !isSame(this.log[prev! + at], entry));
    if (others) return "its log has other entries";
    return mcommitIndex! <= this.commit ? null : "its commit index is lower";
  }

  private lastOf(length = this.log.length): [index: number, term: number] {
    return [length, length === 0 ? 0 : this.log[length - 1][0]];
  }

  private moment(): Moment {
    const { term, state, commit } = this;
    return { term, state, commit, last: this.lastOf().join("@") };
  }
}
