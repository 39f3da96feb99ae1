/**
 * This module records recent events in the Raft groups of a process, for the dashboard and the
 * command line. Role changes, membership changes and received snapshots are always recorded.
 * Messages, appends and commits are recorded only while someone watches the group. Otherwise each
 * input costs only a few comparisons.
 */

import type { Clock } from "../../../base/time/clock.ts";
import type { Raft } from "../../raft/raft.ts";
import type { Input, Membership, Message, Ready, ReplicaId, Role } from "../../raft/types.ts";
import type { ReplicaObserver } from "../replica_types.ts";

export interface RaftEvent {
  /** The sequence number of the event within this process. */
  readonly sequence: number;
  /** Milliseconds since 1970. */
  readonly atMs: number;
  readonly group: string;
  /** The kind of local event, or the kind of an outgoing message. */
  readonly kind: "role" | "members" | "snapshot" | "append" | "commit" | Message["kind"];
  readonly to: ReplicaId | null;
  readonly text: string;
}

/** The number of events that are kept. They take a few hundred kilobytes at most. */
const MAX_EVENTS = 2_000;
/** A group counts as watched for this long after its events were last requested. */
const WATCHED_MS = 3_000;

export class RaftEvents {
  private readonly ring: RaftEvent[] = [];
  private lastSequence = 0;
  private readonly watchedUntilMs = new Map<string, number>();

  constructor(private readonly clock: Pick<Clock, "monotonicMs" | "wallMs">) {}

  /**
   * Returns a group's events after a sequence number, oldest first, and starts recording detailed
   * events for the group.
   */
  poll(group: string, after: number): RaftEvent[] {
    const nowMs = this.clock.monotonicMs();
    for (const [other, untilMs] of this.watchedUntilMs) {
      if (untilMs < nowMs) this.watchedUntilMs.delete(other);
    }
    this.watchedUntilMs.set(group, nowMs + WATCHED_MS);
    const count = this.ring.length;
    const eventAt = (at: number) => this.ring[(this.lastSequence + at) % count];
    return Array.from({ length: count }, (_, at) => eventAt(at))
      .filter((event) => event.group === group && event.sequence > after);
  }

  /** Returns an observer that records a group's events and forwards every call to `inner`. */
  observer(group: string, inner: ReplicaObserver | undefined): ReplicaObserver {
    return new GroupObserver(this, group, inner);
  }

  isWatched(group: string): boolean {
    const untilMs = this.watchedUntilMs.get(group);
    return untilMs !== undefined && this.clock.monotonicMs() < untilMs;
  }

  record(group: string, kind: RaftEvent["kind"], to: ReplicaId | null, text: string): void {
    const sequence = this.lastSequence + 1;
    const event = { sequence, atMs: this.clock.wallMs(), group, kind, to, text };
    this.ring[this.lastSequence % MAX_EVENTS] = event;
    this.lastSequence = sequence;
  }
}

class GroupObserver implements ReplicaObserver {
  private role: Role = "follower";
  private term = 0;
  private membership: Membership | null = null;

  constructor(
    private readonly events: RaftEvents,
    private readonly group: string,
    private readonly inner: ReplicaObserver | undefined,
  ) {}

  get logsLeadership(): boolean {
    return this.inner?.logsLeadership === true;
  }

  stepped(input: Input, raft: Raft, nowMs: number): void {
    this.inner?.stepped(input, raft, nowMs);
    const { membership } = raft;
    if (membership !== this.membership) {
      if (this.membership !== null) {
        this.events.record(this.group, "members", null, membersOf(membership));
      }
      this.membership = membership;
    }
    if (raft.role === this.role && raft.term === this.term) return;
    this.role = raft.role;
    this.term = raft.term;
    this.events.record(this.group, "role", null, `${raft.role} in term ${raft.term}`);
  }

  ready(ready: Ready, raft: Raft): void {
    this.inner?.ready(ready, raft);
    const { events, group } = this;
    if (ready.snapshot !== null) {
      const { index, term } = ready.snapshot.last;
      events.record(group, "snapshot", null, `up to entry ${index} of term ${term}`);
    }
    if (!events.isWatched(group)) return;
    const { entries, committed, messages, messagesAfterSync } = ready;
    if (entries.length > 0) events.record(group, "append", null, indexesOf(entries));
    for (const list of [messages, messagesAfterSync]) {
      for (const message of list) events.record(group, message.kind, message.to, textOf(message));
    }
    if (committed.length > 0) events.record(group, "commit", null, indexesOf(committed));
  }
}

function membersOf({ voters, learners, nodes }: Membership): string {
  const namesOf = (ids: readonly ReplicaId[]) => ids.map((id) => nodes[id]?.name ?? id).join(", ");
  return `voters ${namesOf(voters)}${
    learners.length === 0 ? "" : `; learners ${namesOf(learners)}`
  }`;
}

function indexesOf(entries: readonly { readonly index: number }[]): string {
  const [first, last] = [entries[0].index, entries[entries.length - 1].index];
  return first === last ? `entry ${first}` : `entries ${first} to ${last}`;
}

/** Describes the content of a message, apart from its kind and receiver. */
function textOf(message: Message): string {
  switch (message.kind) {
    case "vote_request":
      return `${message.preVote ? "pre-vote" : "vote"} for term ${message.term}`;
    case "vote_response": {
      const response = message.granted ? "granted" : "denied";
      return `${message.preVote ? "pre-vote" : "vote"} ${response} for term ${message.requestTerm}`;
    }
    case "append_request":
      return message.entries.length === 0
        ? `nothing after entry ${message.prev.index}`
        : indexesOf(message.entries);
    case "append_response":
      return message.match === null ? "does not match" : `has all up to entry ${message.match}`;
    case "heartbeat_request":
      return `round ${message.round}, committed up to ${message.commit}`;
    case "heartbeat_response":
      return `round ${message.round}`;
    default:
      return `term ${message.term}`;
  }
}
