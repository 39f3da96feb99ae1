/**
 * The leader raises a group's level when every member and other participant has been connected for an
 * hour and supports a higher one. Until then an upgrade can be rolled back. A request raises the level
 * at once, or names the missing servers.
 */

import {
  type Decoded,
  flag,
  list,
  nullable,
  record,
  since,
  text,
  whole,
} from "../../base/codec.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { FIRST_LEVEL, THIRD_LEVEL } from "../../base/levels.ts";
import { limits } from "../../base/limits.ts";
import type { Packable } from "../../base/msgpack.ts";
import { RunningTime } from "../../base/running_time.ts";
import type { ServerProcess } from "../multiraft/process.ts";
import { raise } from "../multiraft/raising.ts";
import type { Replica } from "../multiraft/replica.ts";
import type { ReplicaId } from "../raft/types.ts";
import { findLeader, type NodeContext } from "./context.ts";

/** Served by every node; a manager asks for the right to administer the cluster before that. */
export const LEVEL_METHOD = "group.level";

export const levelRequestCodec = record({
  /** To the highest level in which all take part. */
  raise: flag,
  deadlineMs: whole,
});
type LevelRequest = Decoded<typeof levelRequestCodec>;

export const levelStateCodec = record({
  level: whole,
  /** The next level that any server takes part in; null where none knows a higher one. */
  next: nullable(whole),
  /** Servers that do not support that level, or are not connected. */
  missing: list(record({ name: text, level: whole, connected: flag })),
  /** When it is raised; null while a server is missing, or while there is an obstacle. */
  inMs: nullable(whole),
  /** What stored data prevents the next level, and what to do about it. */
  obstacle: since(THIRD_LEVEL, nullable(text), null),
});
export type LevelState = Decoded<typeof levelStateCodec>;

/** A server that the level concerns. */
export interface Participant {
  readonly name: string;
  readonly replicaId: ReplicaId;
}

export interface LevelServiceOptions extends NodeContext {
  readonly process: Pick<ServerProcess, "levelOfPeer" | "isConnected">;
  /** Time for which all must take part in a level; default an hour. */
  readonly afterMs?: number | undefined;
}

const LOOK_MS = 1_000;

export class LevelService {
  /** Participants beside the group's members, such as the brokers of a cluster. */
  others: () => readonly Participant[] = () => [];
  /** What stored data prevents a rise from `level`, and what to do about it; null: nothing does. */
  obstacle: (level: number) => string | null = () => null;
  private loggedObstacle: string | null = null;
  /** Since when all take part in a higher level than the present one. */
  private since: { readonly level: number; readonly ms: number } | null = null;
  private raising = false;
  private lookedMs = -Infinity;
  private readonly afterMs: number;
  /** The time for a downgrade must not run out while the cluster is paused. */
  private readonly running: RunningTime;

  constructor(private readonly options: LevelServiceOptions) {
    this.running = new RunningTime(options.clock);
    this.afterMs = options.afterMs ?? limits.levelMs;
  }

  /** Serves {@link LEVEL_METHOD}. */
  async serve(params: Packable): Promise<Packable> {
    return levelStateCodec.encode(await this.answer(levelRequestCodec.decode(params, "request")));
  }

  /** The leader's answer, wherever the request arrives. */
  async answer(request: LevelRequest): Promise<LevelState> {
    const leader = findLeader(this.options, unavailable);
    if (typeof leader !== "string") {
      if (request.raise) await this.raiseNow(leader);
      return this.state(leader);
    }
    const { deadlineMs } = request;
    const params = levelRequestCodec.encode(request);
    const answer = await this.options.caller.call(leader, LEVEL_METHOD, params, { deadlineMs });
    return levelStateCodec.decode(answer, "level");
  }

  /** Call it a few times a second. */
  tick(): void {
    const nowMs = this.running.nowMs();
    if (nowMs < this.lookedMs + LOOK_MS) return;
    this.lookedMs = nowMs;
    const replica = this.options.replica();
    const level = replica?.isLeader ? this.commonLevel(replica) : FIRST_LEVEL;
    if (replica === null || level <= replica.level || this.isBlocked(replica)) {
      this.since = null;
      return;
    }
    if (this.since?.level !== level) this.since = { level, ms: nowMs };
    if (this.raising || nowMs - this.since.ms < this.afterMs) return;
    this.raiseTo(replica, level).catch((thrown) => {
      const reason = toTrilogError(thrown).message;
      this.options.logger.debug("the level is not raised yet", { level, reason });
    });
  }

  /** Logs an obstacle once, because nobody may be asking for the level. */
  private isBlocked({ level }: Replica): boolean {
    const reason = this.obstacle(level);
    if (reason !== null && reason !== this.loggedObstacle) {
      this.options.logger.warn("the level cannot be raised", { reason });
    }
    this.loggedObstacle = reason;
    return reason !== null;
  }

  /** Throws `unsupported_version` or `unavailable` where a server is missing or data is in the way. */
  private async raiseNow(replica: Replica): Promise<void> {
    // A new leader may not have applied the entry that made an obstacle.
    if (this.state(replica).next !== null) await replica.readBarrier();
    const { next, missing, obstacle } = this.state(replica);
    if (next === null) return;
    if (obstacle !== null) {
      throw new TrilogError(
        "unsupported_version",
        `Cannot raise the level to ${next}: ${obstacle}`,
      );
    }
    if (missing.length === 0) return await this.raiseTo(replica, this.commonLevel(replica));
    const state = missing.map(missingText).join(", ");
    const code = missing.every((one) => one.connected) ? "unsupported_version" : "unavailable";
    throw new TrilogError(code, `Cannot raise the level to ${next}: ${state}`);
  }

  private async raiseTo(replica: Replica, level: number): Promise<void> {
    this.raising = true;
    try {
      await raise(replica, level);
      this.options.logger.info("the level is raised", { level });
    } finally {
      this.raising = false;
    }
  }

  /** The highest level that all take part in. */
  private commonLevel(replica: Replica): number {
    const levels = this.participants(replica).map(({ level, connected }) => connected ? level : 0);
    return Math.min(...levels);
  }

  private state(replica: Replica): LevelState {
    const { level } = replica;
    const participants = this.participants(replica);
    const common = this.commonLevel(replica);
    const isKnown = participants.some((one) => one.level > level);
    const next = common > level ? common : isKnown ? level + 1 : null;
    const missing = next === null
      ? []
      : participants.filter((one) => !one.connected || one.level < next);
    const { since } = this;
    const waitedMs = since === null ? 0 : this.running.nowMs() - since.ms;
    const obstacle = next === null ? null : this.obstacle(level);
    const inMs = common > level && obstacle === null
      ? Math.max(0, Math.round(this.afterMs - waitedMs))
      : null;
    return { level, next, missing, inMs, obstacle };
  }

  private participants(replica: Replica): LevelState["missing"] {
    const { process } = this.options;
    const { nodes } = replica.raft.membership;
    const members = Object.entries(nodes).map(([replicaId, { name }]) => ({ name, replicaId }));
    return [...members, ...this.others()].map(({ name, replicaId }) => {
      const level = process.levelOfPeer(replicaId);
      const connected = level !== null && process.isConnected(replicaId);
      return { name, level: level ?? FIRST_LEVEL, connected };
    });
  }
}

/** `b3 takes part up to level 1 only`. */
export function missingText({ name, level, connected }: LevelState["missing"][number]): string {
  return connected ? `${name} takes part up to level ${level} only` : `${name} is not connected`;
}

function unavailable(state: string): TrilogError {
  return new TrilogError("unavailable", `Cannot read the level: ${state}`);
}
