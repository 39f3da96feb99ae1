/**
 * This module is a minimal Raft, as a student would write it for the assignments `election`, `log`
 * and `persistence`. Tests override individual rules to introduce the classic mistakes.
 */

import { textOf, utf8 } from "../../lib/base/encoding/bytes.ts";
import type {
  ApplyMessage,
  Peer,
  Persister,
  ServerOptions,
  ServerState,
  StartResult,
} from "../../lib/consensus/embedded/mod.ts";

interface Entry {
  readonly term: number;
  readonly command: string;
}

interface VoteRequest {
  readonly kind: "vote";
  readonly term: number;
  readonly from: number;
  readonly last: number;
  readonly lastTerm: number;
}

interface AppendRequest {
  readonly kind: "append";
  readonly term: number;
  readonly previous: number;
  readonly previousTerm: number;
  readonly entries: readonly Entry[];
  readonly commit: number;
}

interface Answer {
  readonly term: number;
  readonly ok: boolean;
  /** The index from which the leader should continue after a rejected append. */
  readonly next: number;
}

const TIMEOUT_MS = 500;
const HEARTBEAT_MS = 65;
const TICK_MS = 15;

export class SmallRaft {
  private term = 0;
  vote: number | null = null;
  /** Every log begins with a dummy entry at index 0. */
  private log: Entry[] = [{ term: 0, command: "" }];
  private role: "follower" | "candidate" | "leader" = "follower";
  private commit = 0;
  private applied = 0;
  private deadlineMs = 0;
  private isDead = false;
  /**
   * The leader's state for each server: the next entry to send, and the last entry that the server
   * is known to have.
   */
  private next: number[] = [];
  private match: number[] = [];

  constructor(
    private readonly peers: readonly Peer[],
    private readonly me: number,
    private readonly persister: Persister,
    private readonly apply: (message: ApplyMessage) => void,
    private readonly options: ServerOptions,
  ) {
    const stored = textOf(persister.readState());
    if (stored !== "") Object.assign(this, JSON.parse(stored));
    this.restartTimer();
    this.tick();
  }

  start(command: Uint8Array): StartResult {
    const { term } = this;
    if (this.role !== "leader") return { index: 0, term, isLeader: false };
    this.log.push({ term, command: command.toBase64() });
    this.save();
    this.sendToAll();
    return { index: this.last, term, isLeader: true };
  }

  getState(): ServerState {
    return { term: this.term, isLeader: this.role === "leader" };
  }

  handle(bytes: Uint8Array): Uint8Array {
    const request = JSON.parse(textOf(bytes)) as VoteRequest | AppendRequest;
    this.see(request.term);
    const next = request.kind === "vote" ? this.grant(request) : this.take(request);
    const answer: Answer = { term: this.term, ok: next === null, next: next ?? 0 };
    return utf8(JSON.stringify(answer));
  }

  snapshot(): void {}

  kill(): void {
    this.isDead = true;
  }

  /**
   * Returns whether this server has not voted in this term, or has voted for this candidate (paper
   * 5.2).
   */
  isFree(candidate: number): boolean {
    return this.vote === null || this.vote === candidate;
  }

  /**
   * Returns whether a log with this last entry is at least as up to date as this server's (paper
   * 5.4.1).
   */
  isUpToDate(last: number, lastTerm: number): boolean {
    const own = this.log[this.last].term;
    return lastTerm > own || (lastTerm === own && last >= this.last);
  }

  /** Returns whether a leader may commit this entry by counting its replicas (paper 5.4.2). */
  mayCount({ term }: Entry): boolean {
    return term === this.term;
  }

  /**
   * Returns whether the log lacks a leader's entry. If so, the log is truncated from that index
   * (paper 5.3).
   */
  isConflict(index: number, { term }: Entry): boolean {
    return this.log[index]?.term !== term;
  }

  save(): void {
    const { term, vote, log } = this;
    this.persister.replace(utf8(JSON.stringify({ term, vote, log })));
  }

  private get last(): number {
    return this.log.length - 1;
  }

  private restartTimer(): void {
    const { clock, random } = this.options;
    this.deadlineMs = clock!.monotonicMs() + TIMEOUT_MS * (1 + random!.next());
  }

  private tick(): void {
    if (this.isDead) return;
    const { clock } = this.options;
    if (this.role === "leader") this.sendToAll();
    else if (clock!.monotonicMs() >= this.deadlineMs) this.campaign();
    clock!.after(this.role === "leader" ? HEARTBEAT_MS : TICK_MS, () => this.tick());
  }

  private see(term: number): void {
    if (term <= this.term) return;
    [this.term, this.vote, this.role] = [term, null, "follower"];
    this.save();
  }

  /** Sends a request and returns the response, or null if none arrives or it is obsolete. */
  private async ask(to: number, request: VoteRequest | AppendRequest): Promise<Answer | null> {
    const bytes = await this.peers[to].call(utf8(JSON.stringify(request)));
    if (bytes === null || this.isDead) return null;
    const answer = JSON.parse(textOf(bytes)) as Answer;
    this.see(answer.term);
    return this.term === request.term ? answer : null;
  }

  private campaign(): void {
    [this.term, this.vote, this.role] = [this.term + 1, this.me, "candidate"];
    this.save();
    this.restartTimer();
    const { term, me, last } = this;
    const lastTerm = this.log[last].term;
    let votes = 1;
    this.peers.forEach(async (_, to) => {
      if (to === me) return;
      const answer = await this.ask(to, { kind: "vote", term, from: me, last, lastTerm });
      if (answer?.ok !== true || this.role !== "candidate") return;
      votes += 1;
      if (2 * votes > this.peers.length) this.lead();
    });
  }

  private lead(): void {
    this.role = "leader";
    this.next = this.peers.map(() => this.log.length);
    this.match = this.peers.map(() => 0);
    this.sendToAll();
  }

  private sendToAll(): void {
    this.peers.forEach((_, to) => to !== this.me && void this.send(to));
  }

  private async send(to: number): Promise<void> {
    const { term, commit } = this;
    const previous = this.next[to] - 1;
    const previousTerm = this.log[previous].term;
    const entries = this.log.slice(previous + 1);
    const answer = await this.ask(to, {
      kind: "append",
      term,
      previous,
      previousTerm,
      entries,
      commit,
    });
    if (answer === null || this.role !== "leader") return;
    if (!answer.ok) {
      this.next[to] = Math.max(1, Math.min(this.next[to] - 1, answer.next));
      return this.send(to);
    }
    this.match[to] = Math.max(this.match[to], previous + entries.length);
    this.next[to] = this.match[to] + 1;
    this.match[this.me] = this.last;
    const held = this.match.toSorted((left, right) => right - left)[this.peers.length >> 1];
    if (this.mayCount(this.log[held])) this.commitTo(held);
  }

  /** Handles a vote request. Returns null if the vote is granted. */
  private grant({ term, from, last, lastTerm }: VoteRequest): number | null {
    if (term < this.term || !this.isFree(from) || !this.isUpToDate(last, lastTerm)) return 0;
    this.vote = from;
    this.save();
    this.restartTimer();
    return null;
  }

  /**
   * Handles an append request. Returns null if the log now matches the leader's up to the end of
   * the request, and otherwise the index from which the leader should continue.
   */
  private take({ term, previous, previousTerm, entries, commit }: AppendRequest): number | null {
    if (term < this.term) return 0;
    this.role = "follower";
    this.restartTimer();
    if (previous > this.last) return this.log.length;
    const found = this.log[previous].term;
    if (found !== previousTerm) return this.log.findIndex((entry) => entry.term === found);
    entries.forEach((entry, at) => {
      const index = previous + 1 + at;
      if (this.isConflict(index, entry)) this.log.splice(index, Infinity, entry);
    });
    if (entries.length > 0) this.save();
    this.commitTo(Math.min(commit, previous + entries.length));
    return null;
  }

  private commitTo(commit: number): void {
    this.commit = Math.max(this.commit, commit);
    while (this.applied < this.commit) {
      this.applied += 1;
      const { term, command } = this.log[this.applied];
      const bytes = Uint8Array.fromBase64(command);
      this.apply({ kind: "command", index: this.applied, term, command: bytes });
    }
  }
}
