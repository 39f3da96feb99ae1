/**
 * What can be seen of a run: messages on their way, the entries of all logs, and the events that
 * matter, each with its reason. It listens and changes nothing: a watched run has the same trace.
 */

import { type Packable, unpack } from "../../../base/msgpack.ts";
import { FrameKind, partsOf } from "../../../consensus/multiraft/frames.ts";
import type { Replica } from "../../../consensus/multiraft/replica.ts";
import { messageFromWire } from "../../../consensus/raft/message.ts";
import type {
  Entry,
  Input,
  Membership,
  Message,
  VoteRequest,
} from "../../../consensus/raft/types.ts";
import type { Carried } from "../../sim/network.ts";
import { type Described, describeFrame, describeMessage, type Topic } from "./message_text.ts";
import { changesOf, type LabEvent, stateOf } from "./events.ts";
import { RunRecord } from "./run_record.ts";
import { type Why, why } from "./why.ts";

/** A message on its way, or one that was lost. */
export interface Flight {
  readonly number: number;
  /** Group that it belongs to; empty for what concerns two processes. */
  readonly group: string;
  readonly from: string;
  readonly to: string;
  readonly topic: Topic;
  readonly title: string;
  readonly why: Why | null;
  readonly sentMs: number;
  readonly arrivesMs: number;
  /** Why it was lost, such as `cut`; null: it arrives. */
  readonly fault: string | null;
}

type OfGroup = Described & Pick<Flight, "group">;

/** Lines and messages that are kept. */
const MOST_EVENTS = 1_000;
const MOST_FLIGHTS = 2_000;
/** A lost message is shown for this share of a usual flight. */
const LOST_SHARE = 0.5;

export class Observer {
  /** In the order of sending; those that have arrived are removed by {@link flightsAt}. */
  private flights: Flight[] = [];
  readonly events: LabEvent[] = [];
  /** Every entry that any log ever held, by `group/index@term`: equal names mean equal entries. */
  private readonly entries = new Map<string, Entry>();
  private readonly names = new Map<string, string>();
  /** The last replica of each node, by `group/node`. */
  private readonly replicas = new Map<string, Replica>();
  private readonly refusals = new Map<string, string>();
  readonly record: RunRecord;
  private sent = 0;
  private lines = 0;

  constructor(
    private readonly nowMs: () => number,
    /** Usual time of a message on its way, in milliseconds. */
    private readonly flightMs: number,
  ) {
    this.record = new RunRecord(nowMs);
  }

  /** Messages sent so far. */
  get messages(): number {
    return this.sent;
  }

  /** The message that was sent last, whether it has arrived or not. */
  get newest(): Flight | null {
    return this.flights.at(-1) ?? null;
  }

  nameOf = (replica: string): string => this.names.get(replica) ?? replica;

  /** Messages of a group that are on their way at this moment. */
  flightsAt(nowMs: number, group: string): readonly Flight[] {
    this.flights = this.flights.filter(({ arrivesMs }) => arrivesMs >= nowMs);
    return this.flights.filter((flight) => flight.group === group || flight.group === "");
  }

  /** The replica that runs on a node or ran there last. */
  replica(group: string, node: string): Replica | undefined {
    return this.replicas.get(`${group}/${node}`);
  }

  entry(group: string, index: number, term: number): Entry | undefined {
    return this.entries.get(`${group}/${index}@${term}`);
  }

  note(kind: LabEvent["kind"], text: string, why: Why | null, group: string | null = null): void {
    this.lines += 1;
    this.events.push({ number: this.lines, atMs: this.nowMs(), group, kind, text, why });
    if (this.events.length > MOST_EVENTS) this.events.shift();
  }

  /** The network took something; a request outside all groups is a client's. */
  carried({ from, to, label, bytes, sentMs, arrivesMs, fault }: Carried): void {
    const described = label === "frame"
      ? this.describeFrame(from, to, bytes)
      : describeCall(label, from, to, bytes);
    this.sent += 1;
    arrivesMs ??= sentMs + LOST_SHARE * this.flightMs;
    this.flights.push({ ...described, number: this.sent, from, to, sentMs, arrivesMs, fault });
    if (this.flights.length > MOST_FLIGHTS) this.flights.shift();
  }

  /** A replica was opened: its inputs and outputs are seen from now on. */
  follow(replica: Replica, node: string): void {
    const { raft, group } = replica;
    const { id } = replica.status();
    this.names.set(id, node);
    this.replicas.set(`${group}/${node}`, replica);
    let before = stateOf(raft);
    this.record.saw(group, node, raft);
    let known: Membership | null = null;
    const step = raft.step.bind(raft);
    raft.step = (input, nowMs) => {
      if (isVoteRequest(input)) this.judge(replica, input.message);
      step(input, nowMs);
      if (raft.membership !== known) this.learnNames(known = raft.membership);
      const now = stateOf(raft);
      for (const { kind, text, why } of changesOf(node, [before, now], input, this.nameOf)) {
        this.note(kind, text, why, group);
      }
      before = now;
      this.record.saw(group, node, raft);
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

  /** A node whose disk was wiped is a member under another identity before it has started. */
  private learnNames({ nodes }: Membership): void {
    for (const [id, { name }] of Object.entries(nodes)) {
      if (this.names.has(id)) continue;
      this.names.set(id, [...this.names.values()].includes(name) ? `the new ${name}` : name);
    }
  }

  /** Remembers why a vote is about to be refused, for the answer that says so. */
  private judge(replica: Replica, { from, to, last, term, preVote }: VoteRequest): void {
    const { raft } = replica;
    const { vote } = replica.status();
    const own = raft.last;
    const behind = last.term < own.term || (last.term === own.term && last.index < own.index);
    const reason = term < raft.term
      ? `${this.nameOf(to)} is in term ${raft.term} already`
      : behind
      ? `its own log ends with ${own.index} of term ${own.term} and is more up to date`
      : !preVote && term === raft.term && vote !== null && vote !== from
      ? `it voted for ${this.nameOf(vote)} in this term, and a vote is given once`
      : `it hears a living leader, and a node that does not must not depose it`;
    this.refusals.set(`${this.nameOf(to)}/${this.nameOf(from)}/${preVote}/${term}`, reason);
  }

  private describeFrame(from: string, to: string, bytes: Uint8Array): OfGroup {
    const [group, body] = unpack(bytes.slice()) as [string, Packable];
    const [kind, content] = partsOf(body) as [number, Packable];
    if (kind !== FrameKind.raft) return { group, ...describeFrame(kind, from, to) };
    const message = messageFromWire(from, to, content);
    if (message.kind === "vote_response" && message.granted && !message.preVote) {
      this.record.voted(group, from, to, message.requestTerm);
    }
    return { group, ...this.withReason(message, describeMessage(message, this.nameOf)) };
  }

  /** A refused vote has the reason that the voter had. */
  private withReason(message: Message, described: Described): Described {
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

/** Requests of clients and of other nodes, and the answers to them. */
function describeCall(label: string, from: string, to: string, bytes: Uint8Array): OfGroup {
  const [first] = unpack(bytes.slice()) as [Packable];
  if (label === "request") {
    const [group, method] = String(first).split("/");
    const text = `${from} asks ${to} to carry out a request. Only the leader can: another node ` +
      `passes it on or names the leader.`;
    return { group, topic: "client", title: `request: ${method}`, why: why("sessions", text) };
  }
  const text = first === true
    ? `${from} answers ${to}: the command is committed and applied, or the read was confirmed.`
    : `${from} cannot answer ${to} now, and says why.`;
  const title = first === true ? "answer" : "refusal";
  return { group: "", topic: "client", title, why: why("sessions", text) };
}
