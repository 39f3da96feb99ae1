/** Members ask their leader for turns at blocking snapshots, and tell it when a turn has ended. */

import { type Decoded, flag, nullable, record, token, whole } from "../../base/encoding/codec.ts";
import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { harmlessBecause } from "../../base/requests/effects.ts";
import type { Replica } from "../../consensus/multiraft/replica.ts";
import type { Node } from "../../consensus/node/node.ts";
import { type TurnAnswer, TurnQueue } from "./turn_queue.ts";

const TURN_METHOD = "app.turn";

const requestCodec = record({
  member: token,
  /** How long the member's snapshot has blocked it. It is null in a request for a turn. */
  blockedMs: nullable(whole),
  /** Whether the member stops after this snapshot. */
  isLast: flag,
});
type TurnRequest = Decoded<typeof requestCodec>;

/** Null stands for no answer. */
export type TurnOutcome = TurnAnswer | "released" | null;

const CALL_MS = 1_000;
/** The timeout of a stopping member's calls. Its leader may be blocked in a stop of its own. */
const LAST_CALL_MS = 250;

export class TurnService {
  /** The duration of the last blocking snapshot that this member has taken or heard of. */
  lastBlockedMs = 0;
  private queue = new TurnQueue();
  private queueTerm = 0;

  /** A voter counts as responding if the leader has heard from it within `silenceMs`. */
  constructor(private readonly node: Node, private readonly silenceMs: number) {
    const { rpc } = node.process;
    rpc.effects.set(TURN_METHOD, harmlessBecause("it changes only the time of a snapshot"));
    rpc.handle(TURN_METHOD, (params) => this.answer(requestCodec.decode(params, "turn")), "peers");
  }

  ask(isLast = false): Promise<TurnOutcome> {
    return this.send(null, isLast);
  }

  release(isLast = false): Promise<TurnOutcome> {
    return this.send(this.lastBlockedMs, isLast);
  }

  private async send(blockedMs: number | null, isLast: boolean): Promise<TurnOutcome> {
    const { replica, process: { caller, directory } } = this.node;
    const request = { member: directory.replicaId, blockedMs, isLast };
    if (replica!.isLeader) return this.answer(request);
    const { leader } = replica!.raft;
    const address = leader === null ? undefined : replica!.addressOf(leader);
    if (address === undefined) return null;
    const options = { deadlineMs: isLast ? LAST_CALL_MS : CALL_MS, skipsBackoff: true };
    const outcome = await caller.call(address, TURN_METHOD, requestCodec.encode(request), options)
      .catch(ignoreBecause("the scheduler asks again, or proceeds without a turn"));
    return (outcome ?? null) as TurnOutcome;
  }

  private answer({ member, blockedMs, isLast }: TurnRequest): TurnOutcome {
    const { replica, process: { directory, options: { clock } } } = this.node;
    if (replica === null || !replica.isLeader) return null;
    if (this.queueTerm !== replica.raft.term) this.queue = new TurnQueue();
    this.queueTerm = replica.raft.term;
    if (blockedMs !== null && isLast) {
      this.queue.releaseLast(member, clock.monotonicMs() + 2 * this.silenceMs);
      return "released";
    }
    if (blockedMs !== null) {
      this.lastBlockedMs = blockedMs;
      this.queue.release(member, replica.raft.commitIndex);
      return "released";
    }
    return this.queue.ask(member, clock.monotonicMs(), {
      leader: directory.replicaId,
      othersHave: (member, index) => this.othersHave(replica, member, index),
    }, isLast);
  }

  private othersHave(replica: Replica, member: string, index: number): boolean {
    const { host, options: { clock } } = this.node.process;
    const { id: self, membership, progress } = replica.status();
    return progress.every((other) => {
      if ([self, member].includes(other.id) || !membership.voters.includes(other.id)) return true;
      const heardMs = host.memberLastContactMs(other) ?? -Infinity;
      return other.match >= index && clock.monotonicMs() - heardMs < this.silenceMs;
    });
  }
}
