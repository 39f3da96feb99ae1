/**
 * This module repeats the response of a receive request that names the same attempt id again, as
 * Amazon's `ReceiveRequestAttemptId` does. The ids are in memory, so a failover forgets them.
 *
 * A loan is a received message. Its job is in the state `lent`, which means that the message is
 * hidden until a deadline. The job's `mark` is that deadline.
 */

import type { LentMessage } from "../../protocol/sqs.ts";
import type { SharePartition } from "../machine.ts";
import { QueueMessages } from "../service/queue_messages.ts";
import type { Loan } from "./message_picker.ts";
import type { QueueContext } from "./queue_groups.ts";

/**
 * A record of one received message. It omits the contents, which would keep all messages that were
 * read together with it in memory.
 */
interface RememberedLoan {
  readonly sharePartition: SharePartition;
  readonly offset: number;
  readonly attempt: number;
  /** The stored deadline, which differs once someone has changed the message's visibility. */
  mark: number;
}

const MEMORY_MS = 5 * 60_000;
/** Beyond this number of attempts, the oldest tenth is forgotten. */
const MAX_ATTEMPTS = 10_000;

export class ReceiveAttempts {
  private readonly attempts = new Map<string, { atMs: number; loans: RememberedLoan[] }>();

  constructor(private readonly context: QueueContext) {}

  remember(group: string, id: string, loans: readonly Loan[]): void {
    if (loans.length === 0) return;
    const { attempts } = this;
    if (attempts.size >= MAX_ATTEMPTS) {
      for (const key of [...attempts.keys().take(MAX_ATTEMPTS / 10)]) attempts.delete(key);
    }
    attempts.delete(`${group} ${id}`);
    attempts.set(`${group} ${id}`, {
      atMs: this.context.clock.monotonicMs(),
      loans: loans.map(({ sharePartition, record: { offset }, attempt }) => {
        return { sharePartition, offset, attempt, mark: markOf(sharePartition, offset) };
      }),
    });
  }

  /**
   * Hides the messages of an earlier attempt again and returns them. Returns null if the id is
   * unknown, or if any of the messages has been deleted, changed or become visible.
   */
  async repeat(group: string, id: string, visibilityMs: number): Promise<LentMessage[] | null> {
    const { clock, queue, coordinator: { lending } } = this.context;
    const known = this.attempts.get(`${group} ${id}`);
    if (known === undefined || clock.monotonicMs() - known.atMs >= MEMORY_MS) return null;
    const { loans } = known;
    const messages: LentMessage[] = [];
    for (const { sharePartition, offset, attempt } of loans) {
      if (!loans.every((loan) => this.isUnchanged(loan))) return null;
      const [record] = (await new QueueMessages(queue).read(sharePartition, offset)).records;
      if (record?.offset !== offset) return null;
      messages.push(lending.messageOf({ sharePartition, record, attempt }));
    }
    const changes = messages.map(({ receipt }) => ({ receipt, visibilityMs }));
    const results = await lending.change(group, changes);
    for (const loan of loans) loan.mark = markOf(loan.sharePartition, loan.offset);
    return messages.filter((_, at) => results[at] === "done");
  }

  private isUnchanged({ sharePartition, offset, attempt, mark }: RememberedLoan): boolean {
    const { machine, replica } = this.context.partition;
    const job = sharePartition.table.at(offset);
    return machine.hasSharePartition(sharePartition.number) && job?.state === "lent" &&
      job.attempts === attempt && job.mark === mark && mark > replica.logTimeMs();
  }
}

function markOf({ table }: SharePartition, offset: number): number {
  return table.at(offset)?.mark ?? 0;
}
