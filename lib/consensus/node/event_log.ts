/**
 * This module logs a node's Raft events: elections, heartbeats, leases, appends and commits. It
 * only observes the input and output of the Raft core. Each state change is logged at info level.
 * Frequent events are logged at most once per second for each kind, with a count, and individually
 * at debug level (see `rate_limited_log.ts`).
 */

import type { Clock } from "../../base/time/clock.ts";
import type { LogFields, Logger } from "../../base/logging/logger.ts";
import { RateLimitedLog } from "../../base/logging/rate_limited_log.ts";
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

/** Formats an application's requests as single lines of text. */
export interface RequestFormatter {
  command(command: Uint8Array): string;
  query(query: Uint8Array): string;
}

export interface EventLogOptions {
  readonly logger: Logger;
  readonly clock: Clock;
  readonly formatter: RequestFormatter;
  readonly heartbeatMs: number;
  /** An observer that receives the same inputs first. */
  readonly inner?: Pick<ReplicaObserver, "stepped">;
}

/** A follower counts as failed after this many heartbeat intervals without a response. */
const MAX_MISSED_HEARTBEATS = 2;

export class EventLog implements ReplicaObserver {
  readonly logsLeadership = true;
  private role: Role = "follower";
  private term = 0;
  private nowMs = 0;
  private lastRound = 0;
  /** The time since which this leader has been sending heartbeats. */
  private heartbeatingSinceMs = 0;
  /**
   * The time of each member's last message. The next map holds the time at which its timeout was
   * last logged.
   */
  private readonly lastContactMs = new Map<ReplicaId, number>();
  private readonly timeoutLoggedMs = new Map<ReplicaId, number>();

  /** The rate-limited log for frequent events. */
  private readonly rateLimitedLog: RateLimitedLog;

  constructor(private readonly options: EventLogOptions) {
    this.rateLimitedLog = new RateLimitedLog(options.logger, options.clock);
  }

  stepped(input: Input, raft: Raft, nowMs: number): void {
    this.options.inner?.stepped(input, raft, nowMs);
    this.nowMs = nowMs;
    if (input.kind === "message") this.lastContactMs.set(input.message.from, nowMs);
    else if (input.kind === "resume") this.heartbeatingSinceMs = nowMs;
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
    for (const message of ready.messages) this.logResponse(message, raft);
    for (const message of ready.messagesAfterSync) this.logResponse(message, raft);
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
    this.heartbeatingSinceMs = this.nowMs;
    this.log("became leader", { term: this.term });
    const waitMs = (raft.leaseWaitUntilMs ?? 0) - this.nowMs;
    if (waitMs <= 0) return;
    this.log("waiting for the old leader's lease", { term: this.term, ms: Math.ceil(waitMs) });
  }

  private logCampaign({ messages, messagesAfterSync }: Ready): void {
    const preVoteRequest = messages.find(({ kind }) => kind === "vote_request");
    if (preVoteRequest !== undefined) {
      this.log("the election timer ran out, asking for pre-votes", { term: preVoteRequest.term });
    }
    const campaign = messagesAfterSync.find(({ kind }) => kind === "vote_request");
    if (campaign !== undefined) this.log("asking for votes", { term: campaign.term });
  }

  private logHeartbeat(messages: readonly Message[], raft: Raft): void {
    const heartbeats = messages.filter((message) => message.kind === "heartbeat_request")
      .filter(({ round }) => round > this.lastRound);
    if (heartbeats.length === 0) return;
    const [{ round, leaseMs }] = heartbeats;
    this.lastRound = round;
    const { membership } = raft;
    const to = () => heartbeats.map((heartbeat) => nameOf({ membership }, heartbeat.to)).join(",");
    const renewing = leaseMs > 0 ? " and renewing the lease" : "";
    const fields = () => ({ to: to(), round, leaseMs: leaseMs > 0 ? leaseMs : undefined });
    this.rateLimitedLog.write(`sending a heartbeat${renewing}`, fields);
    for (const heartbeat of heartbeats) this.logTimeout(heartbeat.to, raft);
  }

  /**
   * Logs a failed RPC for a follower that has not responded for a while. Individual messages have
   * no timeouts.
   */
  private logTimeout(to: ReplicaId, raft: Raft): void {
    const elapsedMs = this.nowMs -
      Math.max(this.lastContactMs.get(to) ?? 0, this.heartbeatingSinceMs);
    if (elapsedMs < MAX_MISSED_HEARTBEATS * this.options.heartbeatMs) return;
    const loggedMs = this.timeoutLoggedMs.get(to) ?? -Infinity;
    if (this.nowMs - loggedMs < this.options.heartbeatMs) return;
    this.timeoutLoggedMs.set(to, this.nowMs);
    this.logFailure(nameOf(raft, to), `no answer for ${Math.round(elapsedMs)} ms`);
  }

  private logFailure(to: string, reason: string): void {
    this.rateLimitedLog.write("an RPC failed", () => ({ to, reason }), to);
  }

  private logResponse(message: Message, raft: Raft): void {
    const { rateLimitedLog } = this;
    const to = nameOf(raft, message.to);
    switch (message.kind) {
      case "vote_response": {
        const voteKind = message.preVote ? "pre-vote" : "vote";
        const response = message.granted ? "granted" : "denied";
        return this.log(`${voteKind} ${response}`, { for: to, term: message.requestTerm });
      }
      case "append_response": {
        const { match, prevIndex: after } = message;
        return match === null
          ? rateLimitedLog.write("AppendEntries rejected", () => ({ from: to, after }))
          : rateLimitedLog.write(
            "AppendEntries accepted",
            () => ({ from: to, upTo: match }),
            "entries",
          );
      }
      case "heartbeat_response": {
        const response = raft.leader === message.to ? "accepted" : "rejected";
        const fields = () => ({ from: to, heartbeat: message.round });
        return rateLimitedLog.write(`AppendEntries ${response}`, fields, "heartbeat");
      }
    }
  }

  private logCommit(entry: Entry): void {
    const role = this.role === "leader" ? "leader" : "follower";
    const { index, term } = entry;
    this.rateLimitedLog.write(
      `entry committed as ${role}`,
      () => ({ index, term, ...this.contentOf(entry) }),
    );
  }

  /** Returns log fields with the last command of an entry and the number of its commands. */
  private contentOf({ kind, data }: Entry): LogFields {
    if (kind === EntryKind.noop) return { entry: "no-op" };
    if (kind === EntryKind.membership) return { entry: "membership" };
    const commands = commandsOf(data);
    if (commands.length === 0) return { entry: "session" };
    const entry = this.options.formatter.command(commands[commands.length - 1]);
    return commands.length === 1 ? { entry } : { entry, commands: commands.length };
  }

  private log(message: string, fields: LogFields): void {
    this.options.logger.info(message, fields);
  }
}

/** Returns a member's name, or the id if it is not a member. */
function nameOf({ membership }: Pick<Raft, "membership">, id: ReplicaId): string {
  return membership.nodes[id]?.name ?? id;
}
