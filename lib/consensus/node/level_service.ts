/**
 * This module decides when to raise a Raft group's feature level. The "participants" are the
 * group's members and any other servers that must support the level, such as brokers. The leader
 * raises the level once every participant has supported a higher level and been connected for an
 * hour. Until then an upgrade can be rolled back. An explicit request raises the level immediately,
 * or reports the servers that prevent the raise.
 */

import {
  type Decoded,
  flag,
  list,
  nullable,
  record,
  text,
  whole,
} from "../../base/encoding/codec.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { SERVED_LEVEL } from "../../base/levels.ts";
import { limits } from "../../base/limits.ts";
import type { Packable } from "../../base/encoding/msgpack.ts";
import { RunningTime } from "../../base/time/running_time.ts";
import { joined, phrase, sentence } from "../../base/text/sentence.ts";
import type { ServerProcess } from "../multiraft/process.ts";
import { raiseGroupLevel } from "../multiraft/raise_level.ts";
import type { Replica } from "../multiraft/replica.ts";
import type { ReplicaId } from "../raft/types.ts";
import { findLeader, forwardToLeader, type NodeContext } from "./context.ts";

/**
 * The method that reads or raises the feature level. Every node serves it. A manager requires the
 * permission to administer the cluster.
 */
export const LEVEL_METHOD = "group.level";

export const levelRequestCodec = record({
  /** Whether to raise the level to the highest one that all servers support. */
  raise: flag,
  deadlineMs: whole,
});
type LevelRequest = Decoded<typeof levelRequestCodec>;

export const levelStateCodec = record({
  level: whole,
  /** The next level that any server supports, or null if none supports a higher one. */
  next: nullable(whole),
  /** Servers that do not support that level, or are not connected. */
  missing: list(record({ name: text, level: whole, connected: flag })),
  /** The milliseconds until the level is raised. It is null while `missing` is not empty. */
  inMs: nullable(whole),
});
export type LevelState = Decoded<typeof levelStateCodec>;

/** A server that must support the feature level. */
export interface Participant {
  readonly name: string;
  readonly replicaId: ReplicaId;
}

export interface LevelServiceOptions extends NodeContext {
  readonly process: Pick<ServerProcess, "levelOfPeer" | "isConnected">;
  /**
   * The time for which all servers must support a level before it is raised. The default is an
   * hour.
   */
  readonly afterMs?: number | undefined;
}

/** A handshake does not say whether a server's release or its flag limits its level. */
export const HOW_TO_SUPPORT_LEVEL = joined([
  "Upgrade these servers",
  phrase("lift_level_limit", ", or restart them without --max-level"),
], "");

const CHECK_INTERVAL_MS = 1_000;

export class LevelService {
  /** Returns the participants other than the group's members, such as the brokers of a cluster. */
  otherParticipants: () => readonly Participant[] = () => [];
  /** The higher level that all servers support, and the time since which they have supported it. */
  private since: { readonly level: number; readonly ms: number } | null = null;
  private raising = false;
  private lastCheckMs = -Infinity;
  private readonly afterMs: number;
  /**
   * The wait is measured in running time, so that the window for a downgrade does not expire while
   * the cluster is paused.
   */
  private readonly runningTime: RunningTime;

  constructor(private readonly options: LevelServiceOptions) {
    this.runningTime = new RunningTime(options.clock);
    this.afterMs = options.afterMs ?? limits.levelMs;
  }

  /** Serves {@link LEVEL_METHOD}. */
  async serve(params: Packable): Promise<Packable> {
    return levelStateCodec.encode(await this.answer(levelRequestCodec.decode(params, "request")));
  }

  /** Handles a request on the leader, or forwards it to the leader. */
  async answer(request: LevelRequest): Promise<LevelState> {
    const leader = findLeader(this.options, unavailable);
    if (typeof leader !== "string") {
      if (request.raise) await this.raiseNow(leader);
      return this.state(leader);
    }
    const { deadlineMs } = request;
    const params = levelRequestCodec.encode(request);
    const response = await forwardToLeader(this.options, leader, LEVEL_METHOD, params, {
      deadlineMs,
    });
    return levelStateCodec.decode(response, "level");
  }

  /** Raises the level when it is due. Call it a few times per second. */
  tick(): void {
    const nowMs = this.runningTime.nowMs();
    if (nowMs < this.lastCheckMs + CHECK_INTERVAL_MS) return;
    this.lastCheckMs = nowMs;
    const replica = this.options.replica();
    const level = replica?.isLeader ? this.commonLevel(replica) : 0;
    if (replica === null || level <= replica.level) {
      this.since = null;
      return;
    }
    if (this.since?.level !== level) this.since = { level, ms: nowMs };
    if (this.raising || nowMs - this.since.ms < this.afterMs) return;
    this.raiseTo(replica, level).catch((thrown) => {
      const reason = toTrilogError(thrown).message;
      this.options.logger.debug("the feature level could not be raised yet", { level, reason });
    });
  }

  /** Raises the level immediately. Throws `unsupported_version` or `unavailable` if a server prevents it. */
  private async raiseNow(replica: Replica): Promise<void> {
    // A new leader may not have applied the registrations of all participants yet.
    if (this.state(replica).next !== null) await replica.readBarrier();
    const { next, missing } = this.state(replica);
    if (next === null) return;
    if (missing.length === 0) return await this.raiseTo(replica, this.commonLevel(replica));
    const state = describeBlockingServers(missing).join(", ");
    const code = missing.every((participant) => participant.connected)
      ? "unsupported_version"
      : "unavailable";
    const advice = missing.some(({ connected }) => connected)
      ? sentence`. ${HOW_TO_SUPPORT_LEVEL}`
      : "";
    throw new TrilogError(
      code,
      sentence`Cannot raise the feature level to ${next}: ${state}${advice}`,
    );
  }

  private async raiseTo(replica: Replica, level: number): Promise<void> {
    this.raising = true;
    try {
      await raiseGroupLevel(replica, level);
      this.options.logger.info("the feature level was raised", { level });
    } finally {
      this.raising = false;
    }
  }

  /** Returns the highest level that all participants support. */
  private commonLevel(replica: Replica): number {
    const levels = this.participants(replica).map(({ level, connected }) => connected ? level : 0);
    return Math.min(...levels);
  }

  private state(replica: Replica): LevelState {
    const level = Math.max(SERVED_LEVEL, replica.level);
    const participants = this.participants(replica);
    const common = this.commonLevel(replica);
    const isSupportedByAny = participants.some((participant) => participant.level > level);
    const next = common > level ? common : isSupportedByAny ? level + 1 : null;
    const missing = next === null
      ? []
      : participants.filter((participant) => !participant.connected || participant.level < next);
    const { since } = this;
    const waitedMs = since === null ? 0 : this.runningTime.nowMs() - since.ms;
    const inMs = common > level ? Math.max(0, Math.round(this.afterMs - waitedMs)) : null;
    return { level, next, missing, inMs };
  }

  private participants(replica: Replica): LevelState["missing"] {
    const { process } = this.options;
    const { nodes } = replica.raft.membership;
    const members = Object.entries(nodes).map(([replicaId, { name }]) => ({ name, replicaId }));
    return [...members, ...this.otherParticipants()].map(({ name, replicaId }) => {
      const level = process.levelOfPeer(replicaId);
      const connected = level !== null && process.isConnected(replicaId);
      return { name, level: level ?? SERVED_LEVEL, connected };
    });
  }
}

/**
 * Describes why servers prevent a raise, such as `b3 supports only feature level 9`. The manager and
 * the broker of a `trilog server` are two participants with one name, and share a line.
 */
export function describeBlockingServers(missing: LevelState["missing"]): string[] {
  const lines = missing.map(({ name, level, connected }) =>
    connected ? `${name} supports only feature level ${level}` : `${name} is not connected`
  );
  return [...new Set(lines)].sort();
}

function unavailable(state: string): TrilogError {
  return new TrilogError("unavailable", `Cannot read the feature level: ${state}`);
}
