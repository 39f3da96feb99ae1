/**
 * This module runs the SQS message move tasks of one coordinator partition. A task moves messages
 * from a dead-letter queue to other queues. It receives messages, sends them to their destination,
 * deletes them and records its progress. If a failover interrupts these steps, the next leader
 * sends the same messages again, and their destination detects the duplicates.
 */

import { sleep } from "../../base/time/clock.ts";
import { toTrilogError } from "../../base/errors.ts";
import type { Logger } from "../../base/logging/logger.ts";
import { partitionOfKey } from "../../protocol/batch/murmur2.ts";
import { coordinatorPartitionOf } from "../../client/connection/coordinators.ts";
import { flushDeadLetters } from "../../client/jobs/dead_letters.ts";
import { identityOf } from "../../client/jobs/job_ids.ts";
import { sendOneMessage } from "../../client/producer/one_message.ts";
import { type MoveTask, sqsGroupOf } from "../../protocol/sqs/sqs.ts";
import { deadLetterSourceOf } from "../../protocol/sqs/sqs_origin.ts";
import { NOT_BEFORE_HEADER } from "../../protocol/jobs/work.ts";
import { isTopicDeletedError } from "../leadership.ts";
import type { SharePartition } from "../jobs/table/work_group.ts";
import type { JobState } from "../jobs/table/job_states.ts";
import type { HiddenMessage } from "./message_picker.ts";
import type { QueueContext } from "./queue_groups.ts";
import type { ReceiveAttempts } from "./receive_attempts.ts";

const BATCH_MESSAGES = 10;
/** The rate of a task that has no limit of its own, which is Amazon's highest. */
const DEFAULT_PER_SECOND = 500;
/**
 * How long a received message stays hidden. This is well below the time for which a partition
 * recognises a repeated send.
 */
const VISIBILITY_MS = 20_000;
const REQUEST_MS = 5_000;
/** A batch starts no send after this time, so that its messages are deleted while they are hidden. */
const SENDING_MS = VISIBILITY_MS - 2 * REQUEST_MS;
const RETRY_DELAY_MS = 1_000;

/** An end offset for each share partition of the queue that the task `id` empties. */
interface TaskEnds {
  readonly id: string;
  readonly ends: ReadonlyMap<number, number>;
}

export class MessageMover {
  /** The share partitions whose task is being worked on. */
  private readonly busy = new Set<number>();
  /** For each share partition, the queue's end offsets when its task first found no visible message. */
  private readonly drainEnds = new Map<number, TaskEnds>();
  /** For each share partition, the queue's end offsets when its task was started. */
  private readonly startEnds = new Map<number, TaskEnds>();

  constructor(
    private readonly context: QueueContext,
    private readonly attempts: ReceiveAttempts,
    private readonly logger: Logger,
  ) {}

  /** Starts the running tasks that are not being worked on. */
  check(): void {
    const { clock, partition: { machine } } = this.context;
    for (const { sharePartition: number } of machine.moves.running()) {
      if (this.busy.has(number)) continue;
      this.busy.add(number);
      const markIdle = () => void this.busy.delete(number);
      const source = machine.sharePartition(number)!;
      this.run(source).then(markIdle, (thrown) => {
        const reason = toTrilogError(thrown).message;
        this.logger.debug("Cannot move messages yet", { queue: source.topic, reason });
        clock.after(RETRY_DELAY_MS, markIdle);
      });
    }
  }

  /** Stores a new task, or the progress or the end of a known one. */
  store({ number }: SharePartition, task: MoveTask): Promise<void> {
    const command = { kind: "set_move_task", sharePartition: number, task } as const;
    return this.context.partition.changeGroup(command);
  }

  /** Returns the number of messages that are on their way from `origins` to a dead-letter queue. */
  async lettersInTransit(name: string, origins: readonly string[]): Promise<number> {
    const unsent = await Promise.all(origins.map(async (origin) => {
      const group = sqsGroupOf(origin);
      const partition = coordinatorPartitionOf(group);
      return (await flushDeadLetters(this.context.client, partition, origin, REQUEST_MS))
        .filter((letters) => letters.group === group && letters.deadLetterTopic === name);
    }));
    return unsent.flat().filter(({ state }) => state === "sending" || state === "stalled")
      .reduce((sum, { count }) => sum + count, 0);
  }

  private async run(source: SharePartition): Promise<void> {
    const { clock, partition: { machine } } = this.context;
    const current = () => machine.moves.of(source.number).at(0);
    for (let task = current(); task?.status === "running"; task = current()) {
      const startMs = clock.monotonicMs();
      const next = await this.moveBatch(source, task);
      if (next !== task) await this.store(source, next);
      const batchMs = 1_000 * (next.moved - task.moved) / (task.maxPerSecond ?? DEFAULT_PER_SECOND);
      const pauseMs = next === task ? RETRY_DELAY_MS : startMs + batchMs - clock.monotonicMs();
      if (pauseMs > 0 && next.status === "running") await sleep(clock, pauseMs);
    }
    this.drainEnds.delete(source.number);
    this.startEnds.delete(source.number);
  }

  /** Moves the next messages, and returns the task as it is afterwards. */
  private async moveBatch(source: SharePartition, task: MoveTask): Promise<MoveTask> {
    const { sqs } = this.context.coordinator;
    const { group, topic, raftGroupId: partitionId } = source;
    // Behind other messages, an unfinished batch could outlast the destination's memory of it.
    const unfinished = await this.attempts.resume(group, task.id, VISIBILITY_MS);
    if (unfinished?.messages.length) return await this.sendBatch(group, task, unfinished.messages);
    // The task cannot continue until the queue is empty, because messages that fail again return to
    // this queue. It stops after `toMove` messages, unless later arrivals were among them.
    const left = task.toMove - task.moved;
    if (left <= 0) {
      const state = await this.stateOfEarlierMessages(source, task);
      if (state !== "gone") this.context.marks?.reach("move_outlasted_its_count");
      if (state !== "visible") return state === "gone" ? { ...task, status: "completed" } : task;
    }
    const maxMessages = Math.min(
      BATCH_MESSAGES,
      task.maxPerSecond ?? Infinity,
      left > 0 ? left : Infinity,
    );
    const receive = () =>
      sqs.receive({
        group,
        topic,
        partitionId,
        requestId: task.id,
        maxMessages,
        visibilityMs: VISIBILITY_MS,
        retentionMs: 0,
        maxWaitMs: 0,
        isCancelled: () => false,
        appliesRedrive: false,
      });
    let picked = await receive();
    if (picked.length === 0) {
      if (await this.lettersInTransit(topic, task.origins) > 0) return task;
      // The last letters may have arrived during that request.
      picked = await receive();
    }
    if (picked.length === 0) {
      return this.isDrained(source, task) ? { ...task, status: "completed" } : task;
    }
    return await this.sendBatch(group, task, picked);
  }

  /** Sends hidden messages and deletes them, and returns the task as it is afterwards. */
  private async sendBatch(
    group: string,
    task: MoveTask,
    picked: readonly HiddenMessage[],
  ): Promise<MoveTask> {
    const { clock, coordinator: { sqs } } = this.context;
    let sent = 0;
    let isInDoubt = false;
    let failure: MoveTask["failure"] = null;
    const endMs = clock.monotonicMs() + SENDING_MS;
    try {
      // One message at a time keeps the order of a FIFO queue.
      while (sent < picked.length && clock.monotonicMs() < endMs) {
        failure = await this.send(task, picked[sent]);
        if (failure !== null) break;
        sent += 1;
      }
    } catch (thrown) {
      if (toTrilogError(thrown).code === "not_leader") throw thrown;
      isInDoubt = toTrilogError(thrown).outcomeUnknown;
      this.logger.warn("Cannot move a message yet", { reason: toTrilogError(thrown).message });
    }
    // If a message may have been stored, the rest of the batch stays hidden for the next attempt.
    const results = await sqs.change(
      group,
      picked.slice(0, isInDoubt ? sent : picked.length).map((message, at) => (
        { receipt: sqs.messageOf(message, 0).receipt, visibilityMs: at < sent ? null : 0 }
      )),
    );
    // A FIFO queue refuses to delete a message that has become visible, so it is moved again.
    const deleted = results.slice(0, sent).filter((result) => result === "done").length;
    if (deleted === 0 && failure === null) return task;
    const status = failure === null ? "running" : "failed";
    return { ...task, moved: task.moved + deleted, status, failure };
  }

  /** Returns what has become of the messages that the queue had when a task was started. */
  private async stateOfEarlierMessages(
    { group, number }: SharePartition,
    { id, startedAtMs }: MoveTask,
  ): Promise<"gone" | "hidden" | "visible"> {
    const { client, partition: { machine, replica } } = this.context;
    if (this.startEnds.get(number)?.id !== id) {
      const ends = new Map<number, number>();
      for (const one of machine.sharePartitionsOf(group)) {
        ends.set(one.number, await client.offset(one.topic, one.partition, "time", startedAtMs));
      }
      this.startEnds.set(number, { id, ends });
    }
    const { ends } = this.startEnds.get(number)!;
    const hasAny = (states: readonly JobState[], dueByMs?: number) =>
      machine.sharePartitionsOf(group).some(({ number, table }) =>
        !table.listIn(states, 0, ends.get(number) ?? 0, dueByMs).next().done
      );
    if (hasAny(["waiting", "invisible"], replica.logTimeMs())) return "visible";
    if (hasAny(["invisible", "leased"])) return "hidden";
    return hasAny(["blocked"]) ? "visible" : "gone";
  }

  /**
   * Returns whether the queue has no more messages to move. The task waits for hidden messages, which
   * a consumer or the previous leader has received, until they are deleted or visible again. It does
   * not wait for later arrivals, because a busy consumer would then keep it running.
   */
  private isDrained({ group, number }: SharePartition, { id }: MoveTask): boolean {
    const { coordinator, partition: { machine } } = this.context;
    const { ready, unscanned } = coordinator.countsOf(group).counts;
    if (ready + unscanned > 0) return false;
    const sharePartitions = machine.sharePartitionsOf(group);
    if (this.drainEnds.get(number)?.id !== id) {
      const ends = new Map(sharePartitions.map(({ number, table }) => [number, table.next]));
      this.drainEnds.set(number, { id, ends });
    }
    const { ends } = this.drainEnds.get(number)!;
    return sharePartitions.every(({ number, table }) =>
      table.listIn(["invisible", "leased"], 0, ends.get(number) ?? 0).next().done
    );
  }

  /** Sends a message as a new one. Returns the reason if that is never going to succeed. */
  private async send(
    { id, destination, origins }: MoveTask,
    { sharePartition, record: { key, value, offset, headers: original, compression } }:
      HiddenMessage,
  ): Promise<MoveTask["failure"]> {
    const { client } = this.context;
    const origin = deadLetterSourceOf(original);
    const topic = destination ?? origins.find((name) => name === origin);
    if (topic === undefined) return "unknown_origin";
    const headers = original.filter(({ key }) =>
      !key.startsWith("trilog-dead-") && key !== NOT_BEFORE_HEADER
    );
    const identity = identityOf(`${id} ${sharePartition.raftGroupId} ${offset}`);
    try {
      const { length } = (await client.topic(topic)).partitions;
      const partition = key === null ? offset % length : partitionOfKey(key.slice(), length);
      const message = { key, value, headers, compression };
      await sendOneMessage(client, topic, partition, message, identity, REQUEST_MS);
      return null;
    } catch (thrown) {
      if (isTopicDeletedError(thrown)) return "no_such_queue";
      const { code } = toTrilogError(thrown);
      if (code === "message_too_large" || code === "invalid_batch") return "refused";
      throw thrown;
    }
  }
}
