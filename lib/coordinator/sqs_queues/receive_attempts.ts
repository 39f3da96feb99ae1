/**
 * This module repeats the response of a receive request that names the same attempt id again, as
 * Amazon's `ReceiveRequestAttemptId` does. The ids are in memory, so a failover forgets them. It
 * also repeats a response that was lost between two servers, even after a failover.
 */

import type { BatchRecord } from "../../protocol/batch/batch_reader.ts";
import type { DeliveredMessage } from "../../protocol/sqs/sqs.ts";
import type { SharePartition } from "../jobs/table/work_group.ts";
import { QueueMessages } from "../jobs/service/queue_messages.ts";
import type { PollRequest } from "./sqs_dispatcher.ts";
import type { HiddenMessage, PickedMessage } from "./message_picker.ts";
import type { QueueContext } from "./queue_groups.ts";

/**
 * A record of one received message. It omits the contents, which would keep all messages that were
 * read together with it in memory.
 */
interface RememberedMessage {
  readonly sharePartition: SharePartition;
  readonly offset: number;
  readonly attempt: number;
  /** The end of the visibility timeout, which changes with the message's visibility. */
  dueAtMs: number;
}

interface Attempt {
  /** The request that has hidden the messages. */
  readonly requestId: string;
  readonly atMs: number;
  /** The time in the receipts, which stay the same in each response. */
  readonly receivedAtMs: number;
  readonly picked: readonly RememberedMessage[];
}

const MEMORY_MS = 5 * 60_000;
/** Beyond this number of attempts, the oldest tenth is forgotten. */
const MAX_ATTEMPTS = 10_000;

export class ReceiveAttempts {
  private readonly attempts = new Map<string, Attempt>();
  /**
   * The requests whose messages a client's retry has got through their attempt id. The server of
   * such a request may still try to reveal them, while the client is processing them. The retry's
   * entry records the same for the next leader, but this set also covers the time before its commit.
   */
  private readonly superseded = new Set<string>();

  constructor(private readonly context: QueueContext) {}

  remember(
    { group, requestId }: PollRequest,
    id: string,
    picked: readonly PickedMessage[],
    receivedAtMs: number,
  ): void {
    if (picked.length === 0) return;
    this.store(group, id, {
      requestId,
      atMs: this.context.clock.monotonicMs(),
      receivedAtMs,
      picked: picked.map(({ sharePartition, record: { offset }, attempt }) => {
        return { sharePartition, offset, attempt, dueAtMs: dueTimeOf(sharePartition, offset) };
      }),
    });
  }

  /**
   * Hides the messages of an earlier attempt again and returns them. Returns null if the id is
   * unknown, or if any of the messages has been deleted, changed or become visible.
   */
  async repeat(
    group: string,
    id: string,
    visibilityMs: number,
  ): Promise<DeliveredMessage[] | null> {
    const known = this.attempts.get(`${group} ${id}`);
    if (known === undefined || this.context.clock.monotonicMs() - known.atMs >= MEMORY_MS) {
      return null;
    }
    const messages = await this.read(known);
    if (messages === null) return null;
    this.context.marks?.reach("sqs_receive_repeated");
    this.supersede(known.requestId);
    return this.responseOf(
      known,
      await this.hideAgain(group, known, messages, () => visibilityMs, known.requestId),
    );
  }

  /**
   * Returns the messages that an earlier attempt of a request has hidden, or null if there are
   * none or another request has got them since. They are hidden for at least the full time again,
   * unless the request asks for no messages, which releases them.
   */
  async recover(
    { group, requestId, visibilityMs, maxMessages }: PollRequest,
    attemptId: string | null,
  ): Promise<DeliveredMessage[] | null> {
    const resumed = await this.resume(group, requestId, visibilityMs, maxMessages === 0);
    if (resumed === null) return null;
    if (attemptId !== null) this.store(group, attemptId, resumed.attempt);
    return this.responseOf(resumed.attempt, resumed.messages);
  }

  /** Like {@link recover}, but it returns the messages as they are stored. */
  async resume(
    group: string,
    requestId: string,
    visibilityMs: number,
    isRelease = false,
  ): Promise<{ attempt: Attempt; messages: HiddenMessage[] } | null> {
    const { clock, partition: { machine, replica } } = this.context;
    const ranges = machine.recentReceives.of(requestId);
    if (ranges === undefined) return null;
    const picked = ranges.flatMap(({ sharePartition: number, from, to, attempt }) => {
      const sharePartition = machine.sharePartition(number);
      if (sharePartition?.group !== group) return [];
      return Array.from({ length: to - from }, (_, at) => {
        const offset = from + at;
        return { sharePartition, offset, attempt, dueAtMs: dueTimeOf(sharePartition, offset) };
      });
    }).filter((message) => this.isUnchanged(message));
    if (picked.length === 0) return null;
    const times = { atMs: clock.monotonicMs(), receivedAtMs: replica.logTimeMs() };
    const attempt = { requestId, ...times, picked };
    const messages = await this.read(attempt);
    if (messages === null || this.superseded.has(requestId)) return null;
    this.context.marks?.reach("sqs_lost_receive_resumed");
    // This may be a delayed copy of a request whose client has extended the visibility since.
    const remainingMs = ({ sharePartition, record }: HiddenMessage) =>
      isRelease ? 0 : Math.ceil(dueTimeOf(sharePartition, record.offset) - replica.logTimeMs());
    const hiddenMs = (message: HiddenMessage) => Math.max(visibilityMs, remainingMs(message));
    return { attempt, messages: await this.hideAgain(group, attempt, messages, hiddenMs) };
  }

  private responseOf(
    { receivedAtMs }: Attempt,
    messages: readonly HiddenMessage[],
  ): DeliveredMessage[] {
    return messages.map((message) => this.context.coordinator.sqs.messageOf(message, receivedAtMs));
  }

  private supersede(requestId: string): void {
    const { superseded } = this;
    if (superseded.size >= MAX_ATTEMPTS) {
      for (const id of [...superseded.values().take(MAX_ATTEMPTS / 10)]) superseded.delete(id);
    }
    superseded.add(requestId);
  }

  private store(group: string, id: string, attempt: Attempt): void {
    const { attempts } = this;
    if (attempts.size >= MAX_ATTEMPTS) {
      for (const key of [...attempts.keys().take(MAX_ATTEMPTS / 10)]) attempts.delete(key);
    }
    attempts.delete(`${group} ${id}`);
    attempts.set(`${group} ${id}`, attempt);
  }

  /** Returns the messages of an attempt, or null if any of them has changed. */
  private async read({ picked }: Attempt): Promise<HiddenMessage[] | null> {
    const { client } = this.context;
    const messages: HiddenMessage[] = [];
    let page: readonly BatchRecord[] = [];
    for (const [at, { sharePartition, offset, attempt }] of picked.entries()) {
      if (!picked.every((message) => this.isUnchanged(message))) return null;
      const find = () => page.find((record) => record.offset === offset);
      if (sharePartition !== picked[at - 1]?.sharePartition || find() === undefined) {
        page = (await new QueueMessages(client).read(sharePartition, offset)).records;
      }
      const record = find();
      if (record === undefined) return null;
      messages.push({ sharePartition, record, attempt });
    }
    return messages;
  }

  private async hideAgain(
    group: string,
    { picked }: Attempt,
    messages: readonly HiddenMessage[],
    visibilityOf: (message: HiddenMessage) => number,
    supersedes: string | null = null,
  ): Promise<HiddenMessage[]> {
    const { partition: { replica }, coordinator: { sqs } } = this.context;
    // This is a receive, so the limit on the total of all extensions does not apply.
    const nowMs = replica.logTimeMs();
    const changes = messages.map((message) => (
      { receipt: sqs.messageOf(message, nowMs).receipt, visibilityMs: visibilityOf(message) }
    ));
    const results = await sqs.change(group, changes, supersedes);
    for (const message of picked) {
      message.dueAtMs = dueTimeOf(message.sharePartition, message.offset);
    }
    return messages.filter((_, at) => results[at] === "done");
  }

  private isUnchanged({ sharePartition, offset, attempt, dueAtMs }: RememberedMessage): boolean {
    const { machine, replica } = this.context.partition;
    const job = sharePartition.table.at(offset);
    return machine.hasSharePartition(sharePartition.number) && job?.state === "invisible" &&
      job.attempts === attempt && job.dueAtMs === dueAtMs && dueAtMs > replica.logTimeMs();
  }
}

function dueTimeOf({ table }: SharePartition, offset: number): number {
  return table.at(offset)?.dueAtMs ?? 0;
}
