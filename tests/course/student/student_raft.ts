/**
 * This module is a student's Raft for all assignments. Switches turn on the mistakes of
 * `mistakes.ts` and the correct variants of `variants.ts`. It imports no code, so that a copy of it
 * is a submission.
 */

import type {
  ApplyMessage,
  Peer,
  Persister,
  ServerOptions,
  Timer,
} from "../../../docs/course/trilog.d.ts";

// deno-lint-ignore no-explicit-any
type Message = any;
type Entry = { term: number; command: string | number[] };

const [encoder, decoder] = [new TextEncoder(), new TextDecoder()];
const bytesOf = (text: string) => Uint8Array.from(text, (character) => character.charCodeAt(0));
const SLAB_BYTES = 256 * 1024;
let [slab, slabUsed] = [new Uint8Array(), 0];
const CHUNK_BYTES = 600;
/** A longer log is persisted by appending its changes. */
const REWRITTEN_ENTRIES = 30;

/** Cuts bytes from a shared buffer, because a buffer for each message costs more than Raft does. */
function allocate(maxBytes: number, fill: (space: Uint8Array) => { written: number }): Uint8Array {
  if (slabUsed + maxBytes > slab.length) {
    [slab, slabUsed] = [new Uint8Array(Math.max(maxBytes, SLAB_BYTES)), 0];
  }
  const start = slabUsed;
  slabUsed += fill(slab.subarray(start)).written;
  return slab.subarray(start, slabUsed);
}

/** The text must be ASCII. */
const encoded = (text: string) => allocate(text.length, (space) => encoder.encodeInto(text, space));

export function makeWith(switches: readonly string[]) {
  const on = Object.fromEntries(switches.map((name) => [name, true]));
  return (
    peers: readonly Peer[],
    me: number,
    persister: Persister,
    apply: (message: ApplyMessage) => void,
    options: ServerOptions,
  ) => new StudentRaft(on, peers, me, persister, apply, options);
}

class StudentRaft {
  private term = 0;
  private votedFor: number | null = null;
  /** `log[0]` stands for the last entry of the snapshot, which has the index `base`. */
  private log: Entry[] = [{ term: 0, command: "" }];
  private base = 0;
  private snapshotBytes: Uint8Array = new Uint8Array();
  private role: "follower" | "candidate" | "leader" = "follower";
  private commit = 0;
  private applied = 0;
  private votes = 0;
  private next: number[] = [];
  private match: number[] = [];
  /** When the leader sent the latest request to which each peer has responded. */
  private confirmedMs: number[] = [];
  private busyUntilMs: number[] = [];
  private transfers: { index: number; offset: number }[] = [];
  private incoming = { id: "", text: "" };
  private heardMs = -Infinity;
  private isDead = false;
  private isSendDue = false;
  private timer: Timer | null = null;
  private readonly others: number[];

  constructor(
    private readonly on: Readonly<Record<string, boolean>>,
    private readonly peers: readonly Peer[],
    private readonly me: number,
    private readonly persister: Persister,
    private readonly apply: (message: ApplyMessage) => void,
    private readonly options: ServerOptions,
  ) {
    this.others = [...peers.keys()].filter((id) => id !== me);
    if (on.starts_in_term_one) this.term = 1;
    this.restore();
    if (!on.lease_promise_forgotten) this.heardMs = this.nowMs;
    this.restartTimer();
    this.later(0, () => this.commitTo(this.base));
  }

  getState() {
    return { term: this.term, isLeader: this.role === "leader" };
  }

  kill() {
    this.isDead = true;
  }

  start(command: Uint8Array) {
    const { on, term } = this;
    if (this.role !== "leader" && !on.follower_accepts_commands) {
      return { index: 0, term, isLeader: false };
    }
    this.log.push({ term, command: on.json_arrays ? [...command] : command.toBase64() });
    const index = this.last;
    if (!on.leader_log_not_persisted) this.save(index);
    if (!this.isSendDue && !on.waits_for_heartbeat) {
      this.isSendDue = true;
      this.later(0, () => {
        this.isSendDue = false;
        if (on.commits_without_majority) this.commitTo(this.last);
        this.sendToAll();
      });
    }
    return { index: on.start_returns_wrong_index ? index - 1 || 2 : index, term, isLeader: true };
  }

  snapshot(index: number, state: Uint8Array) {
    if (index <= this.base || this.on.never_compacts) return;
    this.log = this.log.slice(index - this.base);
    if (this.on.snapshot_term_lost) this.log[0] = { term: 0, command: "" };
    [this.base, this.snapshotBytes] = [index, state];
    this.save(0, state);
  }

  mayRead(): boolean {
    return Boolean(this.hasLease());
  }

  private hasLease() {
    const { on, options: { leaseMs } } = this;
    if (on.never_reads_locally) return false;
    if (this.role !== "leader") return on.follower_reads === true && this.isPromised;
    const isCurrent = this.termAt(this.commit) === this.term || on.reads_before_first_commit;
    if (on.reads_without_lease) return isCurrent;
    const spanMs = on.lease_too_long ? 3 * leaseMs : leaseMs;
    const fresh = this.others.filter((id) => this.nowMs < this.confirmedMs[id] + spanMs).length;
    return isCurrent && (on.lease_from_one_follower ? fresh > 0 : this.isMajority(fresh + 1));
  }

  handle(bytes: Uint8Array): Uint8Array | Promise<Uint8Array> {
    if (!this.on.asynchronous_handlers) return this.respond(bytes);
    return new Promise<void>((resolve) => this.options.clock.after(1, resolve))
      .then(() => this.isDead ? null! : this.respond(bytes));
  }

  private respond(bytes: Uint8Array): Uint8Array {
    const { on } = this;
    const request = this.decode(bytes);
    const isVote = request.kind === "RequestVote";
    let response;
    if (request.kind === "PreVote") response = { voteGranted: this.wouldVote(request) };
    else if (isVote && this.isPromised && !on.votes_during_lease) response = { voteGranted: false };
    else {
      if (on.adopts_lower_term) this.term = Math.min(this.term, request.term);
      if (!(on.heartbeat_term_ignored && !isVote)) this.see(request.term);
      if (isVote) response = { voteGranted: this.vote(request) };
      else if (request.kind === "AppendEntries") response = this.append(request);
      else response = this.install(request);
    }
    return this.encode({ term: on.echoes_request_term ? request.term : this.term, ...response });
  }

  // Terms and elections

  private see(term: number) {
    const { on } = this;
    if (term <= this.term) return;
    this.term = term;
    if (!on.vote_not_cleared) this.votedFor = null;
    if (!on.learned_term_not_persisted) this.save();
    if (this.role === "leader" && on.keeps_leading) return;
    this.stepDown();
  }

  private stepDown() {
    if (this.role === "leader" && !this.on.deposed_leader_has_no_timer) this.restartTimer();
    this.role = "follower";
  }

  private restartTimer() {
    const { on, options: { random } } = this;
    const timeoutMs = on.short_timeouts ? Math.max(150, this.options.leaseMs) : 500;
    const share = on.fixed_timeout ? 0 : random.next();
    this.timer?.cancel();
    this.timer = this.later(timeoutMs * (1 + share), () => {
      if (on.pre_vote) this.preVote();
      else this.campaign();
    });
  }

  private get isPromised() {
    return this.nowMs < this.heardMs + this.options.leaseMs;
  }

  private voteRequest(kind: string, term: number) {
    const lastLogTerm = this.termAt(this.last);
    return { kind, term, candidateId: this.me, lastLogIndex: this.last, lastLogTerm };
  }

  private preVote() {
    const { term, heardMs } = this;
    this.role = "follower";
    this.restartTimer();
    let votes = 1;
    this.others.forEach(async (id) => {
      const response = await this.call(id, this.voteRequest("PreVote", term + 1));
      if (!response?.voteGranted || this.term !== term || this.heardMs !== heardMs) return;
      votes += 1;
      if (this.isMajority(votes)) this.campaign();
    });
  }

  private wouldVote(request: Message) {
    const hasLeader = this.role === "leader" || this.nowMs < this.heardMs + 400;
    return request.term > this.term && !hasLeader && this.isUpToDate(request);
  }

  private async campaign() {
    const { on } = this;
    if (!on.term_not_incremented) this.term += 1;
    this.role = "candidate";
    this.votedFor = on.own_vote_forgotten || on.own_vote_not_persisted ? null : this.me;
    this.save();
    if (!on.own_vote_forgotten) this.votedFor = this.me;
    this.votes = on.own_vote_not_counted ? 0 : 1;
    if (!on.no_second_election) this.restartTimer();
    const request = this.voteRequest("RequestVote", this.term);
    for (const id of this.others) {
      const asked = this.askForVote(id, request);
      if (on.counts_a_voter_twice) this.later(100, () => this.askForVote(id, request));
      if (on.one_peer_at_a_time) await asked;
    }
  }

  private async askForVote(id: number, request: Message) {
    const { on } = this;
    const response = await this.call(id, request);
    const isGranted = response === null
      ? on.counts_lost_calls
      : response.voteGranted || on.counts_refused_votes;
    const isCurrent = this.term === request.term || on.counts_votes_of_old_terms;
    const counts = this.role === "candidate"
      ? isCurrent
      : this.role === "follower" && on.follower_counts_votes;
    if (!isGranted || !counts || this.isDead) return;
    this.votes += 1;
    if (this.isMajority(this.votes + (on.half_is_a_majority ? 0.5 : 0))) this.lead();
  }

  private vote(request: Message): boolean {
    const { on } = this;
    if (request.term < this.term && !on.votes_in_old_term) return false;
    const isRepeated = this.votedFor === request.candidateId && !on.repeated_vote_refused;
    const isFree = this.votedFor === null || isRepeated || on.votes_twice;
    if (on.refused_vote_restarts_timer && this.role !== "leader") this.restartTimer();
    if (!isFree || !this.isUpToDate(request)) return false;
    this.votedFor = request.candidateId;
    if (!on.vote_not_persisted) this.save();
    if (!on.vote_does_not_restart_timer && this.role !== "leader") this.restartTimer();
    return true;
  }

  private isUpToDate({ lastLogIndex, lastLogTerm }: Message): boolean {
    const { on, last } = this;
    const ownTerm = this.termAt(last);
    if (on.votes_for_any_log) return true;
    if (on.compares_only_lengths) return lastLogIndex >= last;
    if (on.compares_only_terms) return lastLogTerm >= ownTerm;
    if (on.demands_term_and_length) return lastLogTerm >= ownTerm && lastLogIndex >= last;
    return lastLogTerm > ownTerm || (lastLogTerm === ownTerm && lastLogIndex >= last);
  }

  // The leader

  private lead() {
    const { on, peers, term } = this;
    this.role = "leader";
    this.timer?.cancel();
    this.next = peers.map(() => on.next_index_starts_at_one ? 1 : this.last + 1);
    this.match = peers.map((_, id) => on.match_index_not_reset ? this.match[id] ?? 0 : 0);
    this.confirmedMs = peers.map(() => -Infinity);
    this.busyUntilMs = peers.map(() => 0);
    this.transfers = peers.map(() => ({ index: 0, offset: 0 }));
    if (on.no_ops) this.start(new Uint8Array());
    const intervalMs = on.heartbeat_flood ? 10 : on.short_timeouts ? 50 : 100;
    const electedMs = this.nowMs;
    const beat = () => {
      if (this.role !== "leader" || (this.term !== term && !on.keeps_leading)) return;
      const sinceMs = this.nowMs - (on.patient_leader ? 2_000 : 500);
      const heard = this.confirmedMs.filter((atMs) => Math.max(atMs, electedMs) > sinceMs).length;
      const checksQuorum = on.check_quorum || on.stepping_down_clears_vote;
      if (checksQuorum && electedMs <= sinceMs && !this.isMajority(heard + 1)) {
        if (on.stepping_down_clears_vote) this.votedFor = null;
        return this.stepDown();
      }
      if (on.empty_heartbeats) this.others.forEach((id) => this.send(id, 0));
      for (const id of this.others) {
        if (!on.empty_heartbeats || this.next[id] <= this.last) this.send(id);
      }
      if (!on.single_heartbeat) this.later(intervalMs, beat);
    };
    if (on.no_initial_heartbeat) this.later(intervalMs, beat);
    else beat();
  }

  private sendToAll() {
    for (const id of this.others) this.send(id);
  }

  private async send(id: number, limit = this.on.small_batches ? 4 : Infinity): Promise<void> {
    const { on, term } = this;
    if (this.role !== "leader" || this.nowMs < this.busyUntilMs[id]) return;
    if (this.next[id] <= this.base) {
      return on.never_sends_snapshots ? undefined : this.sendChunk(id);
    }
    const previous = on.resends_whole_log ? this.base : Math.min(this.next[id] - 1, this.last);
    const from = previous + 1 - this.base;
    const entries = this.log.slice(from, from + limit);
    const sentMs = this.nowMs;
    if (on.one_request_in_flight) this.busyUntilMs[id] = sentMs + 150;
    const response = await this.call(id, {
      kind: "AppendEntries",
      term,
      leaderId: this.me,
      entries,
      prevLogIndex: previous,
      prevLogTerm: this.termAt(previous),
      leaderCommit: on.commit_not_announced ? 0 : this.commit,
    });
    if (response === null || this.role !== "leader") return;
    if (this.term !== term && !on.accepts_old_acknowledgements) return;
    this.busyUntilMs[id] = 0;
    const confirmedMs = on.lease_from_response_time ? this.nowMs : sentMs;
    this.confirmedMs[id] = Math.max(this.confirmedMs[id], confirmedMs);
    if (!response.success) {
      if (on.next_index_never_lowered || previous !== this.next[id] - 1) return;
      if (on.repairs_only_with_entries && entries.length === 0) return;
      const hint = on.slow_backtracking ? previous : response.conflictIndex ?? previous;
      this.next[id] = Math.max(1, Math.min(previous, hint));
      return this.next[id] <= previous ? this.send(id) : undefined;
    }
    const matched = on.match_index_from_own_log ? this.last : previous + entries.length;
    const hasAdvanced = matched >= this.next[id];
    this.acknowledge(id, matched);
    const sendsInTurn = on.small_batches || on.one_request_in_flight;
    if (sendsInTurn && (hasAdvanced || on.one_request_in_flight) && this.next[id] <= this.last) {
      this.send(id);
    }
  }

  private acknowledge(id: number, index: number) {
    const { on, peers } = this;
    this.match[id] = Math.max(this.match[id], index);
    this.next[id] = Math.max(this.next[id], index + 1);
    const sorted = this.match.with(this.me, this.last).sort((left, right) => right - left);
    const held = Math.min(
      this.last,
      sorted[on.waits_for_all ? peers.length - 1 : peers.length >> 1],
    );
    if (held <= this.commit) return;
    const term = this.termAt(on.checks_term_of_last_entry ? this.last : held);
    if (term === this.term || on.commits_old_terms) this.commitTo(held);
  }

  private async sendChunk(id: number): Promise<void> {
    const { on, term, base: index, snapshotBytes } = this;
    if (this.transfers[id].index !== index) this.transfers[id] = { index, offset: 0 };
    const transfer = this.transfers[id];
    const { offset } = transfer;
    const isChunked = on.snapshot_chunks || on.installs_first_chunk || on.chunk_offset_ignored ||
      on.old_chunks_kept;
    const end = isChunked ? offset + CHUNK_BYTES : Infinity;
    const done = end >= snapshotBytes.length;
    const sentMs = this.nowMs;
    const response = await this.call(id, {
      ...{ kind: "InstallSnapshot", term, leaderId: this.me, offset, done },
      ...{ lastIncludedIndex: index, lastIncludedTerm: this.termAt(index) },
      data: snapshotBytes.subarray(offset, end).toBase64(),
    });
    if (response !== null && on.adopts_term_of_snapshot_response && response.term !== this.term) {
      this.term = response.term;
      this.stepDown();
    }
    if (response === null || this.role !== "leader" || this.term !== term) return;
    this.confirmedMs[id] = Math.max(this.confirmedMs[id], sentMs);
    if (this.transfers[id] !== transfer || transfer.offset !== offset) return;
    transfer.offset = response.hasGap || done ? 0 : end;
    if (done && !response.hasGap) this.acknowledge(id, index);
    if (!response.hasGap) this.send(id);
  }

  // The follower

  private follow(restartsTimer: boolean) {
    const { on } = this;
    if (this.role === "leader" && on.keeps_leading) return;
    if (this.role === "candidate" && on.loser_keeps_campaigning) return;
    if (this.role !== "candidate" || !on.candidate_never_follows) this.role = "follower";
    if (on.heartbeat_clears_vote) this.votedFor = null;
    this.heardMs = this.nowMs;
    if (restartsTimer) this.restartTimer();
  }

  private append(request: Message) {
    const { on } = this;
    if (request.term < this.term && !on.obeys_old_leader) return { success: false };
    const rejection = this.rejectionOf(request);
    this.follow(!on.heartbeat_ignored && !(rejection && on.rejection_does_not_restart_timer));
    if (rejection !== null) return { success: false, ...rejection };
    const { prevLogIndex, entries, leaderCommit } = request;
    let changedFrom = Infinity;
    for (const [at, entry] of (entries as Entry[]).entries()) {
      const index = on.appends_duplicates
        ? this.last + 1
        : Math.min(prevLogIndex + 1 + at, this.last + 1);
      if (index <= this.base) continue;
      const own = this.log[index - this.base];
      const isKept = own?.term === entry.term ? !on.always_truncates : own && on.keeps_conflicts;
      if (isKept || (own && index === 1 && on.keeps_first_entry)) continue;
      this.log.splice(index - this.base, on.overwrites_without_truncating ? 1 : Infinity, entry);
      changedFrom = Math.min(changedFrom, index);
    }
    if (changedFrom !== Infinity && !on.follower_log_not_persisted) this.save(changedFrom);
    const end = on.commits_to_end_of_own_log ? this.last : prevLogIndex + entries.length;
    this.commitTo(Math.min(on.applies_on_receipt ? Infinity : leaderCommit, end, this.last));
    return { success: true };
  }

  private rejectionOf({ prevLogIndex, prevLogTerm, entries }: Message) {
    const { on } = this;
    if (prevLogIndex <= this.base || (on.heartbeat_skips_check && entries.length === 0)) {
      return null;
    }
    if (prevLogIndex > this.last) {
      return on.accepts_gaps ? null : { conflictIndex: this.last + 1, conflictTerm: null };
    }
    const conflictTerm = this.termAt(prevLogIndex);
    if (conflictTerm === prevLogTerm || on.previous_term_ignored) return null;
    const first = this.log.findIndex(({ term }) => term === conflictTerm);
    return { conflictIndex: this.base + Math.max(1, first), conflictTerm };
  }

  private install(request: Message) {
    const { on } = this;
    const { term, lastIncludedIndex: index, lastIncludedTerm, offset } = request;
    if (term < this.term && !on.installs_snapshot_of_old_leader) return {};
    this.follow(!on.snapshot_does_not_restart_timer);
    if (index <= this.commit && !on.installs_stale_snapshot) return {};
    const id = `${term} ${index}`;
    if (offset === 0) this.incoming = { id, text: on.old_chunks_kept ? this.incoming.text : "" };
    const { text } = this.incoming;
    if (this.incoming.id !== id || offset > text.length) return { hasGap: true };
    const data = atob(request.data);
    this.incoming.text = on.chunk_offset_ignored
      ? text + data
      : text.slice(0, offset) + data + text.slice(offset + data.length);
    if (!request.done && !on.installs_first_chunk) return {};
    const isMatching = this.log[index - this.base]?.term === lastIncludedTerm;
    const keepsLog = isMatching ? !on.snapshot_discards_suffix : on.snapshot_keeps_conflicts;
    const suffix = keepsLog ? this.log.slice(index - this.base + 1) : [];
    this.log = [{ term: lastIncludedTerm, command: "" }, ...suffix];
    [this.base, this.snapshotBytes] = [index, bytesOf(this.incoming.text)];
    this.incoming = { id: "", text: "" };
    this.save(0, on.installed_snapshot_not_saved ? undefined : this.snapshotBytes);
    this.applied = on.snapshot_not_applied ? index : 0;
    this.commitTo(index);
    return {};
  }

  private commitTo(index: number) {
    const { on } = this;
    if (on.commit_index_falls && index >= this.base) this.applied = Math.min(this.applied, index);
    this.commit = on.commit_index_falls ? index : Math.max(this.commit, index);
    if (this.applied < this.base) {
      this.applied = this.base;
      const { base, snapshotBytes: snapshot } = this;
      this.apply({ kind: "snapshot", index: base, term: this.termAt(base), snapshot });
    }
    if (on.applies_only_newest) this.applied = Math.max(this.applied, this.commit - 1);
    while (this.applied < Math.min(this.commit, this.last)) {
      this.applied += 1;
      const { term, command } = this.log[this.applied - this.base];
      const bytes = typeof command === "string"
        ? allocate(command.length, (space) => space.setFromBase64(command))
        : new Uint8Array(command);
      this.apply({ kind: "command", index: this.applied, term, command: bytes });
    }
  }

  // Storage and messages

  /** Persists the term, the vote and the entries from the index `from` on. */
  private save(from = this.last + 1, snapshot?: Uint8Array, isDue = !this.on.persists_late) {
    if (!isDue) return void this.later(20, () => this.save(0, snapshot, true));
    const { on, base, votedFor, applied } = this;
    const isWhole = from <= base || this.log.length < REWRITTEN_ENTRIES ||
      on.leader_log_not_persisted;
    const kept = isWhole ? 0 : from - base;
    const term = on.term_not_persisted ? 0 : this.term;
    const record = [term, votedFor, base, applied, kept, this.log.slice(kept)];
    const bytes = encoded(`${JSON.stringify(record)}\n`);
    if (isWhole) this.persister.replace(bytes, snapshot);
    else this.persister.append(bytes);
  }

  private restore() {
    const { on } = this;
    for (const line of decoder.decode(this.persister.readState()).split("\n").slice(0, -1)) {
      const [term, votedFor, base, applied, kept, entries] = JSON.parse(line);
      Object.assign(this, { term, votedFor, base });
      this.log.length = Math.min(kept, this.log.length);
      for (const entry of entries) this.log.push(entry);
      if (on.last_applied_persisted) this.applied = applied;
    }
    this.snapshotBytes = this.persister.readSnapshot();
    this.commit = this.base;
    if (on.snapshot_not_restored) this.applied = this.base;
  }

  private async call(id: number, request: Message): Promise<Message | null> {
    const bytes = await this.peers[id].call(this.encode(request));
    if (bytes === null || this.isDead) return null;
    const response = this.decode(bytes);
    if (!this.on.response_term_ignored) this.see(response.term);
    return response;
  }

  private encode(message: Message): Uint8Array {
    return this.scrambled(encoded(JSON.stringify(message)));
  }

  private decode(bytes: Uint8Array): Message {
    return JSON.parse(decoder.decode(this.scrambled(bytes)));
  }

  private scrambled(bytes: Uint8Array): Uint8Array {
    if (!this.on.binary_messages) return bytes;
    return allocate(bytes.length, (space) => {
      for (let at = 0; at < bytes.length; at += 1) space[at] = bytes[at] ^ 0xa5;
      return { written: bytes.length };
    });
  }

  private later(delayMs: number, run: () => void): Timer {
    return this.options.clock.after(delayMs, () => this.isDead || run());
  }

  private isMajority(count: number): boolean {
    return 2 * count > this.peers.length;
  }

  private termAt(index: number): number {
    return this.log[index - this.base].term;
  }

  private get last(): number {
    return this.base + this.log.length - 1;
  }

  private get nowMs(): number {
    return this.options.clock.monotonicMs();
  }
}
