/**
 * The transaction coordinator of one home, for one leadership. It begins by sending the outcomes of
 * ended transactions again, since it does not know which participants have received them.
 */

import { Changes } from "../../base/changes.ts";
import { errorToWire, toTrilogError, TrilogError } from "../../base/errors.ts";
import type { Packable } from "../../base/msgpack.ts";
import { every, type Repeated, whileNeeded } from "../../base/periodic.ts";
import type { Random } from "../../base/prng.ts";
import { KAFKA_PRODUCERS_FROM } from "../batch/batch_header.ts";
import { encodeCommand as encodeClaim, groupAnswer } from "../partition/commands.ts";
import type { Place } from "../protocol/homes.ts";
import {
  type KeepOffsetsRequest,
  LONGEST_TRANSACTION_MS,
  type ProducerIdentity,
  type TicketRequest,
  type TransactionalOffset,
} from "../protocol/transactional_ids.ts";
import type { EndedTransaction } from "../protocol/transactions.ts";
import { HOMES } from "../protocol/work.ts";
import { type CommandOf, type HomeCommand } from "./commands.ts";
import { CommitBarrier } from "./commit_barrier.ts";
import { heldAnswer } from "./held_offsets.ts";
import { replicate } from "./leadership.ts";
import { Markers, type MarkersOptions } from "./markers.ts";
import { KAFKA_MEMBERS } from "./members.ts";
import { identityAnswer, type Transaction, undecided } from "./transactions.ts";

export interface TransactionKeeperOptions extends MarkersOptions {
  readonly random: Random;
  /** Resolves when the home has the partition's positions. */
  readonly know: (place: Place) => Promise<void>;
  /** Asks the producer's coordinator; null: the home takes part in an open transaction. */
  readonly outcomeOf: (producer: ProducerIdentity) => Promise<EndedTransaction | null>;
}

type Begin = Pick<CommandOf<"begin_producer">, "id" | "user" | "timeoutMs" | "former">;
type End = ProducerIdentity & TicketRequest & Pick<CommandOf<"end_transaction">, "id" | "commit">;
type Hold =
  & ProducerIdentity
  & Pick<KeepOffsetsRequest, "group" | "offsets" | "ticket" | "memberId">;

/** How long a request waits for the end of the last transaction. */
const HOLD_MS = 1_000;
/** How often it looks for transactions that are open for too long, and notes what is closed. */
const LOOK_MS = 1_000;
const NOTED_AT_ONCE = 1_000;

export class TransactionKeeper {
  /** Every commit passes it, so that a backup can delay commits. */
  readonly commits: CommitBarrier;
  private readonly markers: Markers;
  /** By producer with held offsets: since when this leader has seen no new offset of it. */
  private silentSince = new Map<number, number>();
  /** Ids whose last transaction is being closed, with the entries that ended it. */
  private readonly closing = new Map<string, number>();
  /** The same where all participants have the outcome, and no entry records that yet. */
  private readonly closed = new Map<string, number>();
  private readonly changes: Changes;
  private readonly looks: Repeated;
  private readonly beganMs: number;
  private isNoting = false;

  constructor(private readonly options: TransactionKeeperOptions) {
    const { clock, machine, stampMs } = options;
    this.markers = new Markers(options);
    this.commits = new CommitBarrier(options, (id, index) => this.closed.get(id) === index);
    this.changes = new Changes(clock);
    this.beganMs = stampMs();
    const isBusy = () => this.closed.size > 0 || machine.transactions.unfinished.length > 0;
    this.looks = every(clock, whileNeeded(LOOK_MS, isBusy), () => this.look());
    for (const transaction of machine.transactions.unfinished) this.tell(transaction);
  }

  stop(): void {
    this.looks.cancel();
    this.changes.release();
  }

  /** Fences the id's previous producer, and aborts its open transaction. */
  async begin({ id, former, ...begin }: Begin): Promise<ProducerIdentity> {
    const { transactions } = this.options.machine;
    transactions.requireFormer(id, former);
    const known = transactions.get(id);
    if (known?.state === "open") await this.abort(known);
    const closed = await this.whenClosed(id);
    const fresh = this.freshProducer();
    // What was aborted here has renewed the epoch: the one before counts all the same.
    return await this.change({ kind: "begin_producer", id, former, ...begin, fresh, closed });
  }

  async join(
    id: string,
    { producerId, producerEpoch, ticket = null }: ProducerIdentity & TicketRequest,
    places: readonly Place[],
  ): Promise<void> {
    const closed = await this.whenClosed(id);
    const command = { id, producerId, producerEpoch, places, closed, ticket };
    await this.change({ kind: "join_transaction", ...command });
    this.looks.hasten();
  }

  /** `renew`: the producer gets another epoch. */
  async end({ id, ticket = null, ...end }: End, renew: boolean): Promise<ProducerIdentity> {
    const fresh = renew ? this.freshProducer() : null;
    const next = await this.change({ kind: "end_transaction", id, ...end, fresh, ticket });
    const known = this.options.machine.transactions.get(id);
    if (known !== undefined) this.tell(known);
    return next;
  }

  /** Keeps offsets until a transaction is committed; gives the refusals, in their order. */
  async hold(request: Hold): Promise<Packable[]> {
    const { group, offsets, producerId, producerEpoch, ticket = null, memberId = null } = request;
    const { machine: { heldOffsets }, know, outcomeOf } = this.options;
    // An answer that is under way may be about the producer's previous transaction.
    this.silentSince.delete(producerId);
    await Promise.all(offsets.map(({ place }) => know(place)));
    const producer = { producerId, producerEpoch };
    const known = heldOffsets.decisionOf(producerId);
    if (!heldOffsets.isOpen(producer) && await outcomeOf(producer) !== null) {
      const state = `no transaction of producer ${producerId} is open that the group takes part in`;
      throw new TrilogError("no_transaction", `Cannot keep offsets of group ${group}: ${state}`);
    }
    const held = { known, group, offsets: offsets.map((offset) => claimed(group, offset)) };
    const answer = await this.run({ kind: "hold_offsets", ...producer, ...held, ticket, memberId });
    return heldAnswer.decode(answer).map(refusalOf);
  }

  /** Applies the outcomes of transactions in which this home takes part. */
  async close(ended: readonly EndedTransaction[]): Promise<void> {
    await this.run({ kind: "close_transactions", ended });
  }

  /** The entry that ended the id's last transaction, where there is one; throws `unavailable`. */
  private async whenClosed(id: string): Promise<number | null> {
    const { transactions } = this.options.machine;
    const endedAt = () => {
      const known = transactions.get(id);
      return known?.state === "ended" ? known.ended!.decision.index : null;
    };
    const isClosed = () => endedAt() === null || this.closed.get(id) === endedAt();
    if (!isClosed()) await this.changes.wait(isClosed, HOLD_MS);
    if (!isClosed()) throw undecided(id);
    return endedAt();
  }

  /** Sends the outcome of an ended transaction to all its participants. */
  private tell({ id, state, places, ended }: Transaction): void {
    if (state !== "ended") return;
    const { index } = ended!.decision;
    if (this.closing.get(id) === index || this.closed.get(id) === index) return;
    this.closing.set(id, index);
    const told = places.map((place) => this.markers.send(place, ended!));
    void Promise.all(told).then(() => {
      this.closing.delete(id);
      this.closed.set(id, index);
      this.changes.notify();
    });
  }

  private async abort({ id, producerId, producerEpoch }: Transaction): Promise<void> {
    await this.end({ id, producerId, producerEpoch, commit: false }, true);
  }

  private look(): void {
    const { machine: { transactions }, isOver, stampMs } = this.options;
    if (isOver()) return;
    const nowMs = stampMs();
    this.findLostEnds(nowMs);
    for (const transaction of transactions.unfinished) {
      const { state, sinceMs, timeoutMs } = transaction;
      // After a change of the leader the time counts anew: the program may not have found this one.
      const isLate = nowMs - Math.max(sinceMs, this.beganMs) > timeoutMs;
      // It may end in the same moment.
      if (state === "open" && isLate) this.abort(transaction).catch(() => {});
      // If the answer to its entry was lost, no participant has the outcome.
      else this.tell(transaction);
    }
    if (this.closed.size > 0 && !this.isNoting) void this.note();
  }

  /**
   * Asks about offsets that were held for long. A recovery with loss, of this home or the
   * coordinator's, may have lost the end of their transaction, and the group would wait for ever.
   */
  private findLostEnds(nowMs: number): void {
    const before = this.silentSince;
    this.silentSince = new Map();
    for (const producer of this.options.machine.heldOffsets.producers) {
      const sinceMs = before.get(producer.producerId) ?? nowMs;
      this.silentSince.set(producer.producerId, sinceMs);
      // What fails is asked again at the next check.
      if (nowMs - sinceMs > LONGEST_TRANSACTION_MS) this.ask(producer, sinceMs).catch(() => {});
    }
  }

  private async ask(producer: ProducerIdentity, sinceMs: number): Promise<void> {
    const ended = await this.options.outcomeOf(producer);
    // No await between this check and the proposal.
    const isSilent = this.silentSince.get(producer.producerId) === sinceMs;
    if (ended !== null && isSilent) await this.close([ended]);
  }

  private async note(): Promise<void> {
    this.isNoting = true;
    const some = [...this.closed].slice(0, NOTED_AT_ONCE);
    try {
      const closed = some.map(([id, index]) => ({ id, index }));
      await this.run({ kind: "closed_transactions", closed });
      for (const [id, index] of some) if (this.closed.get(id) === index) this.closed.delete(id);
    } catch {
      // The next check retries, or the next leader sends the outcome again.
    }
    this.isNoting = false;
  }

  /** One that was never given out; it names the home. */
  private freshProducer(): number {
    const { random, home } = this.options;
    const number = random.below(2 ** 21) * 2 ** 26 + random.below(2 ** 26);
    return KAFKA_PRODUCERS_FROM + number * HOMES + home;
  }

  private async change(command: HomeCommand): Promise<ProducerIdentity> {
    return identityAnswer.decode(await this.run(command));
  }

  private run(command: HomeCommand): Promise<Packable> {
    const deposed = "Cannot change transactions: another broker leads their home by now";
    return replicate(this.options, command, deposed);
  }
}

function claimed(
  group: string,
  { place: { groupId }, born, generation, member, ...kept }: TransactionalOffset,
): CommandOf<"hold_offsets">["offsets"][number] {
  const claimant = { born, generation, member: member || KAFKA_MEMBERS };
  const claim = encodeClaim({ kind: "claim", group, ...claimant });
  return { groupId, claim, ...kept };
}

/** The refusal in an answer to a claim, as it travels; null: there is none. */
function refusalOf(answer: Packable): Packable {
  try {
    groupAnswer.decode(answer);
    return null;
  } catch (thrown) {
    return errorToWire(toTrilogError(thrown));
  }
}
