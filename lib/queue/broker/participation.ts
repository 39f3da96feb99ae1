/**
 * The transactions that may write to a partition, as its leader knows, and their ends.
 *
 * A batch that comes late must not open a transaction that nobody will end. So before the first batch of
 * one the leader asks its coordinator whether the partition takes part. The answer holds until the
 * transaction is closed, and in the leader's term: the next leader asks again.
 */

import type { Clock } from "../../base/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import type { Replica } from "../../consensus/multiraft/replica.ts";
import type { BatchHeader } from "../batch/batch_header.ts";
import { NotInTransaction } from "../batch/varint.ts";
import type { PartitionRequest } from "../client/access.ts";
import { askHome, type HomesAccess } from "../client/homes.ts";
import {
  boundsAnswer,
  encodeCommand,
  type EndedTransaction,
  MOST_ENDED,
} from "../partition/commands.ts";
import type { PartitionMachine } from "../partition/machine.ts";
import { requirePresent, TRANSACTIONS_SINCE } from "../partition/transactions.ts";
import {
  type AnswerOf,
  HOMES,
  type Place,
  type RequestOf,
  takesPartMethod,
} from "../protocol/mod.ts";

/** Less than clients allow for one attempt. */
const REQUEST_MS = 2_500;
/** A transaction that is open for so long may have lost its coordinator, or its end here. */
const DOUBTFUL_MS = 15 * 60_000;

type Question = Omit<RequestOf<typeof takesPartMethod>, keyof PartitionRequest>;
type Answer = AnswerOf<typeof takesPartMethod>;

/** The homes that coordinate transactions, as a partition's leader sees them. */
export interface Coordinators {
  /** Resolves when partitions may have the level that transactions need. */
  prepare(): Promise<void>;
  takesPart(question: Question): Promise<Answer>;
}

const NO_COORDINATORS: Coordinators = {
  prepare: () => Promise.resolve(),
  takesPart: () =>
    Promise.reject(new TrilogError("unavailable", "Cannot ask for transactions: none are here")),
};

/** Asks the home that coordinates the producer's transactions. */
export function takesPart(homes: HomesAccess, question: Question): Promise<Answer> {
  const home = question.producerId % HOMES;
  return askHome(homes, home, takesPartMethod, question, { deadlineMs: REQUEST_MS });
}

/** What a partition has for this. */
interface Participant extends Place {
  readonly label: string;
  readonly machine: PartitionMachine;
  readonly replica: Replica;
  requireLeader(act: string): void;
}

/** A question to a coordinator. */
interface Asking {
  readonly epoch: number;
  answered: Promise<void>;
  /** A transaction of the producer was closed meanwhile. */
  isOutdated: boolean;
}

export class Participation {
  coordinators = NO_COORDINATORS;
  /** The transactions that may write, by producer, in this term. */
  private readonly admitted = new Map<number, Asking>();
  private readonly asking = new Map<number, Asking>();
  private term = 0;
  /** The last term in which the machine is known to have applied all entries of earlier terms. */
  private caughtUpTerm = 0;
  /** Ends that came in this turn. */
  private ends: EndedTransaction[] = [];
  private written: Promise<void> | null = null;
  private isLooking = false;

  constructor(private readonly partition: Participant, private readonly clock: Clock) {}

  /**
   * Null for a batch of no transaction; else resolves when it may be appended, for all batches of a producer in
   * the order in which they came. Rejects with {@link NotInTransaction}.
   */
  admit(header: BatchHeader): Promise<void> | null {
    const { producerId, producerEpoch: epoch, isTransactional } = header;
    if (!isTransactional) return null;
    // Its producer knows this code, and that another has taken its place.
    this.partition.machine.transactions.requireEpoch(header);
    this.noteTerm();
    const asking = this.asking.get(producerId);
    if (asking?.epoch === epoch) return asking.answered;
    // Those that have waited for the answer may not have gone on yet: this one follows them.
    const admitted = this.admitted.get(producerId);
    if (admitted?.epoch === epoch) return admitted.answered;
    const asked: Asking = { epoch, answered: Promise.resolve(), isOutdated: false };
    this.asking.set(producerId, asked);
    return asked.answered = this.askFor(header, asked).finally(() => {
      if (this.asking.get(producerId) === asked) this.asking.delete(producerId);
    });
  }

  /** Resolves when the ends of transactions are in the log, those of a turn in one entry. */
  async close(ended: readonly EndedTransaction[]): Promise<void> {
    const { partition, clock } = this;
    partition.requireLeader("close transactions of");
    const news = ended.filter((one) => !partition.machine.transactions.knows(one));
    if (news.length === 0) return;
    for (const { producerId } of news) this.dismiss(producerId);
    this.ends.push(...news);
    this.written ??= new Promise<void>((resolve) => clock.nextTurn(resolve)).then(() => {
      this.written = null;
      return this.write(this.ends.splice(0));
    });
    await this.written;
  }

  /**
   * Asks about transactions that are open for long: a recovery with loss may have taken their ends. What
   * fails is asked again at the next look.
   */
  async lookAfter(): Promise<void> {
    const { machine, replica } = this.partition;
    const beforeMs = replica.stampMs() - DOUBTFUL_MS;
    const doubtful = [...machine.transactions.open].filter(({ timeMs }) => timeMs < beforeMs);
    if (this.isLooking || !replica.isLeader || doubtful.length === 0) return;
    this.isLooking = true;
    try {
      for (const { producerId, producerEpoch, firstOffset } of doubtful) {
        const { ended } = await this.ask(producerId, producerEpoch);
        if (ended === null) continue;
        this.dismiss(producerId);
        // Its end may have come meanwhile, and the next one have begun.
        await this.write([ended], firstOffset);
      }
    } catch (thrown) {
      if (!(thrown instanceof TrilogError)) throw thrown;
    } finally {
      this.isLooking = false;
    }
  }

  private async askFor(header: BatchHeader, asked: Asking): Promise<void> {
    const { producerId, producerEpoch } = header;
    const { replica, label } = this.partition;
    const { term } = replica.raft;
    // Tickets are checked against the machine, which may lag behind the log of an earlier leader.
    if (term !== this.caughtUpTerm) {
      await replica.readBarrier();
      this.caughtUpTerm = term;
    }
    let answer: Answer;
    do {
      asked.isOutdated = false;
      answer = await this.ask(producerId, producerEpoch);
      if (answer.open) await this.raiseLevel();
    } while (answer.open && asked.isOutdated);
    this.partition.requireLeader("produce to");
    // Its end may be still on the way here.
    requirePresent(producerId, producerEpoch, answer.ended?.producerEpoch ?? producerEpoch);
    if (!answer.open) throw new NotInTransaction(label, producerId, producerEpoch);
    if (replica.raft.term !== term) {
      throw new TrilogError("not_leader", `Cannot produce to ${label}: its leader has changed`);
    }
    this.noteTerm();
    this.admitted.set(producerId, asked);
  }

  private ask(producerId: number, producerEpoch: number): Promise<Answer> {
    const { topic, partition, groupId } = this.partition;
    const place = { topic, partition, groupId };
    return this.coordinators.takesPart({ producerId, producerEpoch, place });
  }

  /** A partition's level rises before a command, once all homes are there. */
  private async raiseLevel(): Promise<void> {
    const { replica, label } = this.partition;
    if (replica.level >= TRANSACTIONS_SINCE) return;
    await this.coordinators.prepare();
    await replica.propose(encodeCommand({ kind: "stamp" }));
    if (replica.level >= TRANSACTIONS_SINCE) return;
    const state = "it does not have the cluster's level yet";
    throw new TrilogError("unavailable", `Cannot take transactions in ${label}: ${state}`);
  }

  private noteTerm(): void {
    const { term } = this.partition.replica.raft;
    if (term === this.term) return;
    this.term = term;
    this.admitted.clear();
  }

  /** What the producer sends from now on is asked about first. */
  private dismiss(producerId: number): void {
    this.admitted.delete(producerId);
    const asking = this.asking.get(producerId);
    if (asking !== undefined) asking.isOutdated = true;
  }

  private async write(
    ended: readonly EndedTransaction[],
    beganAt: number | null = null,
  ): Promise<void> {
    const { replica } = this.partition;
    await this.raiseLevel();
    for (let at = 0; at < ended.length; at += MOST_ENDED) {
      const some = ended.slice(at, at + MOST_ENDED);
      const command = encodeCommand({ kind: "close", ended: some, beganAt });
      boundsAnswer.decode((await replica.propose(command)).answer);
    }
  }
}
