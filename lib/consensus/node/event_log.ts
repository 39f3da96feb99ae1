/**
 * The events of a node's consensus in its log: elections, heartbeats and leases, what was
 * appended and committed. It only watches what goes into the core and what comes out. Changes of
 * state are a line each at info; what happens with every request or heartbeat is written at most
 * once a second for each kind, with a count, and one by one at debug (`paced_log.ts`).
 */

import type { Clock } from "../../base/clock.ts";
import type { LogFields, Logger } from "../../base/logger.ts";
import { PacedLog } from "../../base/paced_log.ts";
import type { Raft } from "../raft/raft.ts";
import {
  type Entry,
  EntryKind,
  type Input,
  type Message,
  type Ready,
  type ReplicaId,
  type Role,
} from "../raft/types.ts";
import type { ReplicaObserver } from "../multiraft/replica_types.ts";
import { commandsOf } from "./sessions.ts";

/** How a system words its own requests; text without line breaks. */
export interface EventWords {
  command(command: Uint8Array): string;
  question(question: Uint8Array): string;
}

export interface EventLogOptions {
  readonly logger: Logger;
  readonly clock: Clock;
  readonly words: EventWords;
  readonly heartbeatMs: number;
  /** Sees the same inputs first. */
  readonly inner?: Pick<ReplicaObserver, "stepped">;
}

/** A follower that was not heard for this many heartbeats did not answer. */
const SILENT_HEARTBEATS = 2;

export class EventLog implements ReplicaObserver {
  readonly logsLeadership = true;
  private role: Role = "follower";
  private term = 0;
  private nowMs = 0;
  private lastRound = 0;
  /** Since when this leader has been sending heartbeats. */
  private speakingSinceMs = 0;
  /** When each member last answered this leader, and when its silence was last logged. */
  private readonly heardMs = new Map<ReplicaId, number>();
  private readonly loggedSilentMs = new Map<ReplicaId, number>();

  /** What happens often. */
  private readonly paced: PacedLog;

  constructor(private readonly options: EventLogOptions) {
    this.paced = new PacedLog(options.logger, options.clock);
  }

  stepped(input: Input, raft: Raft, nowMs: number): void {
    this.options.inner?.stepped(input, raft, nowMs);
    this.nowMs = nowMs;
    if (input.kind === "message") this.heardMs.set(input.message.from, nowMs);
    else if (input.kind === "resume") this.speakingSinceMs = nowMs;
    else if (input.kind === "peer_unreachable") {
      this.logFailure(nameOf(raft, input.peer), "unreachable");
    }
    if (raft.role === this.role && raft.term === this.term) return;
    const before = { role: this.role, term: this.term };
    this.role = raft.role;
    this.term = raft.term;
    if (before.role === "leader") this.logStepDown(input, before.term);
    if (raft.role === "leader") this.logLeadership(raft);
  }

  ready(ready: Ready, raft: Raft): void {
    this.logCampaign(ready);
    this.logHeartbeat(ready.messages, raft);
    for (const message of ready.messages) this.logAnswer(message, raft);
    for (const message of ready.messagesAfterSync) this.logAnswer(message, raft);
    for (const entry of ready.committed) this.logCommit(entry);
  }

  private logStepDown(input: Input, ledTerm: number): void {
    if (this.term > ledTerm) {
      this.log("stepping down: there is a newer term", { led: ledTerm, term: this.term });
    } else if (input.kind === "tick" || input.kind === "read") {
      this.log("could not renew the lease, stepping down", { term: this.term });
    } else this.log("stepping down: no longer a voter", { term: this.term });
  }

  private logLeadership(raft: Raft): void {
    this.lastRound = 0;
    this.speakingSinceMs = this.nowMs;
    this.log("became leader", { term: this.term });
    const waitMs = (raft.leaseWaitUntilMs ?? 0) - this.nowMs;
    if (waitMs <= 0) return;
    this.log("waiting for the old leader's lease", { term: this.term, ms: Math.ceil(waitMs) });
  }

  private logCampaign({ messages, messagesAfterSync }: Ready): void {
    const asked = messages.find(({ kind }) => kind === "vote_request");
    if (asked !== undefined) {
      this.log("the election timer ran out, asking for pre-votes", { term: asked.term });
    }
    const campaign = messagesAfterSync.find(({ kind }) => kind === "vote_request");
    if (campaign !== undefined) this.log("asking for votes", { term: campaign.term });
  }

  private logHeartbeat(messages: readonly Message[], raft: Raft): void {
    const beats = messages.filter((message) => message.kind === "heartbeat_request")
      .filter(({ round }) => round > this.lastRound);
    if (beats.length === 0) return;
    const [{ round, leaseMs }] = beats;
    this.lastRound = round;
    const { membership } = raft;
    const to = () => beats.map((beat) => nameOf({ membership }, beat.to)).join(",");
    const renewing = leaseMs > 0 ? " and renewing the lease" : "";
    const fields = () => ({ to: to(), round, leaseMs: leaseMs > 0 ? leaseMs : undefined });
    this.paced.write(`sending a heartbeat${renewing}`, fields);
    for (const beat of beats) this.logSilence(beat.to, raft);
  }

  /** A message has no answer of its own: a follower that says nothing for long has failed. */
  private logSilence(to: ReplicaId, raft: Raft): void {
    const silentMs = this.nowMs - Math.max(this.heardMs.get(to) ?? 0, this.speakingSinceMs);
    if (silentMs < SILENT_HEARTBEATS * this.options.heartbeatMs) return;
    const loggedMs = this.loggedSilentMs.get(to) ?? -Infinity;
    if (this.nowMs - loggedMs < this.options.heartbeatMs) return;
    this.loggedSilentMs.set(to, this.nowMs);
    this.logFailure(nameOf(raft, to), `no answer for ${Math.round(silentMs)} ms`);
  }

  private logFailure(to: string, reason: string): void {
    this.paced.write("an RPC failed", () => ({ to, reason }), to);
  }

  private logAnswer(message: Message, raft: Raft): void {
    const { paced } = this;
    const to = nameOf(raft, message.to);
    switch (message.kind) {
      case "vote_response": {
        const what = message.preVote ? "pre-vote" : "vote";
        const answer = message.granted ? "granted" : "denied";
        return this.log(`${what} ${answer}`, { for: to, term: message.requestTerm });
      }
      case "append_response": {
        const { match, prevIndex: after } = message;
        return match === null
          ? paced.write("AppendEntries rejected", () => ({ from: to, after }))
          : paced.write("AppendEntries accepted", () => ({ from: to, upTo: match }), "entries");
      }
      case "heartbeat_response": {
        const answer = raft.leader === message.to ? "accepted" : "rejected";
        const fields = () => ({ from: to, heartbeat: message.round });
        return paced.write(`AppendEntries ${answer}`, fields, "heartbeat");
      }
    }
  }

  private logCommit(entry: Entry): void {
    const as = this.role === "leader" ? "leader" : "follower";
    const { index, term } = entry;
    this.paced.write(`entry committed as ${as}`, () => ({ index, term, ...this.contentOf(entry) }));
  }

  /** The last command of an entry, and how many there are. */
  private contentOf({ kind, data }: Entry): LogFields {
    if (kind === EntryKind.noop) return { entry: "no-op" };
    if (kind === EntryKind.membership) return { entry: "membership" };
    const commands = commandsOf(data);
    if (commands.length === 0) return { entry: "session" };
    const entry = this.options.words.command(commands[commands.length - 1]);
    return commands.length === 1 ? { entry } : { entry, commands: commands.length };
  }

  private log(message: string, fields: LogFields): void {
    this.options.logger.info(message, fields);
  }
}

/** A member's name; the identity where it is no member. */
function nameOf({ membership }: Pick<Raft, "membership">, id: ReplicaId): string {
  return membership.nodes[id]?.name ?? id;
}
