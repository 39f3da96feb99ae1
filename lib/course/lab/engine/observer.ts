/**
 * This module observes a run. It collects the messages in flight, the entries of all logs, and the
 * important events with their explanations. It changes nothing, so a run has the same trace whether
 * or not it is observed.
 */

import { type Packable, unpack } from "../../../base/encoding/msgpack.ts";
import { FrameKind, splitFrame } from "../../../consensus/multiraft/frames.ts";
import type { Replica } from "../../../consensus/multiraft/replica.ts";
import { messageFromWire } from "../../../consensus/raft/message.ts";
import type {
  Entry,
  Input,
  Membership,
  Message,
  VoteRequest,
} from "../../../consensus/raft/types.ts";
import type { InFlightMessage } from "../../../verify/sim/network/network.ts";
import {
  describeFrame,
  describeMessage,
  type MessageCategory,
  type MessageDescription,
} from "./message_text.ts";
import { changesOf, type LabEvent, stateOf } from "./events.ts";
import { RunRecord } from "./run_record.ts";
import { type Explanation, why } from "./why.ts";

/** A message that is in flight or was lost. */
export interface ObservedMessage {
  readonly number: number;
  /** The Raft group of the message. It is empty if the message belongs to no single group. */
  readonly group: string;
  readonly from: string;
  readonly to: string;
  readonly topic: MessageCategory;
  readonly title: string;
  readonly why: Explanation | null;
  readonly sentMs: number;
  readonly arrivesMs: number;
  /** The reason why the message was lost, such as `cut`, or null if it arrives. */
  readonly fault: string | null;
}

type GroupMessageDescription = MessageDescription & Pick<ObservedMessage, "group">;

/** The maximum numbers of events and messages that are retained. */
const MAX_EVENTS = 1_000;
const MAX_FLIGHTS = 2_000;
/** A lost message is shown for this fraction of the typical network delay. */
const LOST_MESSAGE_FRACTION = 0.5;

export class Observer {
  /**
   * The messages in the order in which they were sent. {@link flightsAt} removes those that have
   * arrived.
   */
  private flights: ObservedMessage[] = [];
  readonly events: LabEvent[] = [];
  /**
   * Every entry that any log has ever held, keyed by `group/index@term`. Entries with the same key
   * are identical.
   */
  private readonly entries = new Map<string, Entry>();
  private readonly names = new Map<string, string>();
  /** The most recent replica of each node, keyed by `group/node`. */
  private readonly replicas = new Map<string, Replica>();
  private readonly refusals = new Map<string, string>();
  readonly record: RunRecord;
  private sentCount = 0;
  private eventCount = 0;

  constructor(
    private readonly nowMs: () => number,
    /** The typical network delay of a message, in milliseconds. */
    private readonly flightMs: number,
  ) {
    this.record = new RunRecord(nowMs);
  }

  /** The number of messages sent so far. */
  get messages(): number {
    return this.sentCount;
  }

  /** The most recently sent message, whether or not it has arrived. */
  get newest(): ObservedMessage | null {
    return this.flights.at(-1) ?? null;
  }

  nameOf = (replica: string): string => this.names.get(replica) ?? replica;

  /** Returns the messages of a Raft group that are in flight at the given time. */
  flightsAt(nowMs: number, group: string): readonly ObservedMessage[] {
    this.flights = this.flights.filter(({ arrivesMs }) => arrivesMs >= nowMs);
    return this.flights.filter((flight) => flight.group === group || flight.group === "");
  }

  /** Returns the replica that runs on a node, or that ran there last. */
  replica(group: string, node: string): Replica | undefined {
    return this.replicas.get(`${group}/${node}`);
  }

  entry(group: string, index: number, term: number): Entry | undefined {
    return this.entries.get(`${group}/${index}@${term}`);
  }

  addEvent(
    kind: LabEvent["kind"],
    text: string,
    why: Explanation | null,
    group: string | null = null,
  ): void {
    this.eventCount += 1;
    this.events.push({ number: this.eventCount, atMs: this.nowMs(), group, kind, text, why });
    if (this.events.length > MAX_EVENTS) this.events.shift();
  }

  /**
   * Records a message that was passed to the network. Anything other than a Raft frame is described
   * as client traffic.
   */
  recordMessage({ from, to, label, bytes, sentMs, arrivesMs, fault }: InFlightMessage): void {
    const described = label === "frame"
      ? this.describeFrame(from, to, bytes)
      : describeCall(label, from, to, bytes);
    this.sentCount += 1;
    arrivesMs ??= sentMs + LOST_MESSAGE_FRACTION * this.flightMs;
    this.flights.push({ ...described, number: this.sentCount, from, to, sentMs, arrivesMs, fault });
    if (this.flights.length > MAX_FLIGHTS) this.flights.shift();
  }

  /** Starts to observe the inputs and outputs of a replica that has just been opened. */
  observe(replica: Replica, node: string): void {
    const { raft, group } = replica;
    const { id } = replica.status();
    this.names.set(id, node);
    this.replicas.set(`${group}/${node}`, replica);
    let before = stateOf(raft);
    this.record.recordState(group, node, raft);
    let lastMembership: Membership | null = null;
    const step = raft.step.bind(raft);
    raft.step = (input, nowMs) => {
      if (isVoteRequest(input)) this.recordRefusalReason(replica, input.message);
      step(input, nowMs);
      if (raft.membership !== lastMembership) this.recordNames(lastMembership = raft.membership);
      const now = stateOf(raft);
      for (const { kind, text, why } of changesOf(node, [before, now], input, this.nameOf)) {
        this.addEvent(kind, text, why, group);
      }
      before = now;
      this.record.recordState(group, node, raft);
    };
    const takeReady = raft.takeReady.bind(raft);
    raft.takeReady = () => {
      const ready = takeReady();
      for (const entry of ready?.entries ?? []) {
        this.entries.set(`${group}/${entry.index}@${entry.term}`, entry);
      }
      return ready;
    };
  }

  /**
   * Records the names of new members. A wiped node appears in the membership under a new identity
   * before it has restarted.
   */
  private recordNames({ nodes }: Membership): void {
    for (const [id, { name }] of Object.entries(nodes)) {
      if (this.names.has(id)) continue;
      this.names.set(id, [...this.names.values()].includes(name) ? `the new ${name}` : name);
    }
  }

  /** Records why a vote request would be refused, so that the response can be explained. */
  private recordRefusalReason(
    replica: Replica,
    { from, to, last, term, preVote }: VoteRequest,
  ): void {
    const { raft } = replica;
    const { vote } = replica.status();
    const lastEntry = raft.last;
    const isCandidateBehind = last.term < lastEntry.term ||
      (last.term === lastEntry.term && last.index < lastEntry.index);
    const reason = term < raft.term
      ? `${this.nameOf(to)} is already in term ${raft.term}`
      : isCandidateBehind
      ? `its own log ends with entry ${lastEntry.index} of term ${lastEntry.term} and is more up to date`
      : !preVote && term === raft.term && vote !== null && vote !== from
      ? `it already voted for ${this.nameOf(vote)} in this term, and a node votes only once ` +
        "per term"
      : "it is in contact with a live leader, which a disconnected node must not depose";
    this.refusals.set(`${this.nameOf(to)}/${this.nameOf(from)}/${preVote}/${term}`, reason);
  }

  private describeFrame(from: string, to: string, bytes: Uint8Array): GroupMessageDescription {
    const [group, body] = unpack(bytes.slice()) as [string, Packable];
    const [kind, content] = splitFrame(body) as [number, Packable];
    if (kind !== FrameKind.raft) return { group, ...describeFrame(kind, from, to) };
    const message = messageFromWire(from, to, content);
    if (message.kind === "vote_response" && message.granted && !message.preVote) {
      this.record.recordVote(group, from, to, message.requestTerm);
    }
    return { group, ...this.withReason(message, describeMessage(message, this.nameOf)) };
  }

  /** Replaces the general explanation of a refused vote with the voter's actual reason. */
  private withReason(message: Message, described: MessageDescription): MessageDescription {
    if (message.kind !== "vote_response" || message.granted) return described;
    const { from, to, preVote, requestTerm } = message;
    const reason = this.refusals.get(`${from}/${to}/${preVote}/${requestTerm}`);
    if (reason === undefined) return described;
    return { ...described, why: { ...described.why, text: `${from} refuses: ${reason}.` } };
  }
}

function isVoteRequest(input: Input): input is Input & { message: VoteRequest } {
  return input.kind === "message" && input.message.kind === "vote_request";
}

/** Describes a request from a client or another node, or the response to one. */
function describeCall(
  label: string,
  from: string,
  to: string,
  bytes: Uint8Array,
): GroupMessageDescription {
  const [first] = unpack(bytes.slice()) as [Packable];
  if (label === "request") {
    const [group, method] = String(first).split("/");
    const text =
      `${from} sends a request to ${to}. Only the leader can execute it. Any other node ` +
      "forwards it or returns the leader's address.";
    return { group, topic: "client", title: `request: ${method}`, why: why("sessions", text) };
  }
  const text = first === true
    ? `${from} responds to ${to}. The command was committed and applied, or the read was ` +
      "confirmed."
    : `${from} cannot serve the request of ${to} now, and returns an error.`;
  const title = first === true ? "response" : "error";
  return { group: "", topic: "client", title, why: why("sessions", text) };
}
