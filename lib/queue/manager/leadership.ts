/**
 * What the services of a manager share: they replicate commands, read what is committed, and check
 * whether this manager leads. Memory that belongs to one leadership ends with it.
 */

import type { Clock } from "../../base/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import { FIRST_LEVEL, HIGHEST_LEVEL } from "../../base/levels.ts";
import { limits } from "../../base/limits.ts";
import type { Logger } from "../../base/logger.ts";
import { Histogram } from "../../base/metrics.ts";
import { pack, type Packable } from "../../base/msgpack.ts";
import type { Call } from "../../consensus/net/rpc.ts";
import type { MemberService } from "../../consensus/node/member_service.ts";
import type { NodeStatus } from "../../consensus/node/protocol.ts";
import type { Replica } from "../../consensus/multiraft/replica.ts";
import type { RaftStatus } from "../../consensus/raft/types.ts";
import { nameOf } from "../access/access.ts";
import { type Command, decodeAnswer, encodeCommand, refuseLater } from "../metadata/command.ts";
import type { MetadataMachine } from "../metadata/machine.ts";
import { noteActs } from "../metadata/users.ts";
import type { CommandMethod, Consistency } from "../protocol/mod.ts";
import type { Identified } from "../protocol/method.ts";
import { type Handlers, serve } from "../protocol/calls.ts";

/** What the manager needs of its node; `lib/consensus/node/node.ts` has it. */
export interface ManagerNode {
  readonly service: {
    /** Replicates a command exactly once, whichever node leads; resolves with the answer. */
    command(command: Uint8Array, deadlineMs?: number): Promise<Packable>;
    /** Answers after a read barrier, unless `stale`. */
    query(question: Uint8Array, stale?: boolean, deadlineMs?: number): Promise<Packable>;
  };
  /** Null until the node belongs to a cluster. */
  readonly replica: {
    status(): Pick<RaftStatus, "role" | "term" | "readReady">;
    /** The stamp that an entry would get now. */
    stampMs(): number;
    readonly appliedIndex: number;
    readonly raft?: Pick<Replica["raft"], "pendingVoters">;
    readonly store: Pick<Replica["store"], "lastIndex">;
    readonly repair: Pick<Replica["repair"], "read">;
    /** The cluster's level. */
    readonly level: number;
  } | null;
  /** The level that a new cluster gets before anything else. */
  readonly foundedLevel?: number;
  status(): NodeStatus;
  readonly membership: Pick<MemberService, "change">;
}

/** What every service of a manager works with. */
export interface ServiceContext {
  /** The machine that the node replicates. */
  readonly machine: MetadataMachine;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly leadership: Leadership;
}

/** Throws, or rejects, where a caller may not make a request; see `gate.ts`. */
export type Check<Request> = (request: Request, call: Call) => void | Promise<void>;

/** Any question serves as a read barrier; this one has a short answer. */
export const BARRIER = pack("cluster");
/** Time left for an answer's way back. */
export const MARGIN_MS = 200;
/** Requests of one user in the shortest time for which one is remembered. */
export const MOST_OF_USER = limits.requestAnswers / 16;

export class Leadership {
  private leadingTerm: number | null = null;
  private readonly listeners: (() => void)[] = [];
  /** Requests by user since a stamp. */
  private shares = { sinceMs: -Infinity, counts: new Map<string, number>() };
  readonly commitTimes = new Histogram();
  /** How often this manager came to lead since it started. */
  won = 0;

  constructor(readonly node: ManagerNode, private readonly clock: Clock) {}

  /** Calls `listener` when a leadership of this manager begins or ends. */
  onChange(listener: () => void): void {
    this.listeners.push(listener);
  }

  /** Term in which this manager leads and may trust its state; null while it does not lead. */
  get term(): number | null {
    const status = this.node.replica?.status();
    const leads = status?.role === "leader" && status.readReady;
    const term = leads ? status.term : null;
    if (term !== this.leadingTerm) {
      this.leadingTerm = term;
      this.won += Number(leads);
      for (const listener of this.listeners) listener();
    }
    return term;
  }

  /** The cluster's, as far as this manager has applied. */
  get level(): number {
    return this.node.replica?.level ?? FIRST_LEVEL;
  }

  /** Throws `not_leader` with the leader's address; or `unavailable` where it is just elected. */
  require(act: string): void {
    if (this.term !== null) return;
    const { role, leaderAddress } = this.node.status();
    if (role === "leader") {
      throw new TrilogError("unavailable", `Cannot ${act}: the leader was just elected`);
    }
    throw new TrilogError("not_leader", `Cannot ${act}: this manager does not lead`, {
      leader: leaderAddress ?? undefined,
    });
  }

  /**
   * Replicates a command, from any manager; rejects with the refusal. With a request id it takes
   * effect once, however often it is sent. The call's deadline bounds the time; administrative acts
   * are noted in the audit log as those of its caller, unless a server asks for itself.
   */
  async run<Fields, Answer>(
    command: Command<Fields, Answer>,
    fields: Fields,
    requestId = "",
    call?: Call,
  ): Promise<Answer> {
    if (requestId !== "" && call?.principal.kind === "user") this.takeShare(call.principal.name);
    const level = this.node.replica?.level ?? HIGHEST_LEVEL;
    if (level < HIGHEST_LEVEL) refuseLater(command, fields, level);
    const isAct = call !== undefined && call.principal.kind !== "peer" &&
      command.audit !== undefined;
    const actor = isAct ? { who: nameOf(call.principal), from: call.from } : null;
    const bytes = encodeCommand(command, fields, requestId, actor);
    return decodeAnswer(command, await this.replicate(bytes, timeFor(call)));
  }

  private async replicate(command: Uint8Array, deadlineMs: number): Promise<Packable> {
    const startMs = this.clock.monotonicMs();
    const answer = await this.node.service.command(command, deadlineMs);
    this.commitTimes.observeMs(this.clock.monotonicMs() - startMs);
    return answer;
  }

  /**
   * Bounds how many requests one user may have the managers remember (`metadata/requests.ts`): where
   * their memory is full every other request is refused. Each manager counts for itself.
   */
  private takeShare(user: string): void {
    const nowMs = this.stampMs();
    if (nowMs - this.shares.sinceMs >= limits.requestLeastMemoryMs) {
      this.shares = { sinceMs: nowMs, counts: new Map() };
    }
    const count = this.shares.counts.get(user) ?? 0;
    if (count >= MOST_OF_USER) {
      const state = `user ${user} has made ${MOST_OF_USER} within a minute`;
      throw new TrilogError("overloaded", `Cannot take request: ${state}`);
    }
    this.shares.counts.set(user, count + 1);
  }

  /** Enters an act that is no command of the managers into the audit log, once for each `id`. */
  async note({ principal, from }: Call, act: string, outcome: string, id: string): Promise<void> {
    const acts = [{ timeMs: 0, who: nameOf(principal), from, act, outcome }];
    await this.run(noteActs, { acts }, id.slice(0, limits.nameCharacters));
  }

  /** Resolves when the state here is as new as any that was acknowledged before. */
  async barrier(call?: Call, consistency: Consistency = "linearizable"): Promise<void> {
    await this.node.service.query(BARRIER, consistency === "stale", timeFor(call));
  }

  /**
   * Resolves when the rights of a caller can be judged here. A manager that was away may not have heard
   * yet that they were taken away, or that the cluster has users; the others carry out what it accepts.
   */
  async rightsKnown(call: Call): Promise<void> {
    const { kind } = call.principal;
    if (kind === "user" || kind === "anonymous") await this.barrier(call);
  }

  /** The stamp that an entry would get now, milliseconds since 1970; 0 before there is a log. */
  stampMs(): number {
    return this.node.replica?.stampMs() ?? 0;
  }
}

/** `check` refuses callers. */
export function serveCommand<Fields, Answer>(
  rpc: Handlers<Call>,
  leadership: Pick<Leadership, "run" | "rightsKnown">,
  method: CommandMethod<Fields, Answer>,
  command: Command<Fields, Answer>,
  check: Check<Fields & Identified>,
): void {
  serve(rpc, method, async (request, call) => {
    await leadership.rightsKnown(call);
    await check(request, call);
    return await leadership.run(command, request, request.requestId, call);
  });
}

function timeFor(call: Call | undefined): number {
  const allowedMs = limits.answerMs - MARGIN_MS;
  if (call === undefined) return allowedMs;
  return Math.max(1, Math.min(allowedMs, call.deadlineMs - MARGIN_MS));
}
