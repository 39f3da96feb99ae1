/** `trilog consume --group`: prints what a consumer group grants to this member. */

import { every } from "../../base/periodic.ts";
import { systemClock } from "../../base/system_clock.ts";
import type { Terminal } from "../cli/terminal.ts";
import type { Client } from "../../queue/client/client.ts";
import type { Consumer } from "../../queue/client/consumer.ts";
import type { ConsumerOptions } from "../../queue/client/consumer_options.ts";
import type { Message, MessageBatch } from "../../queue/client/message.ts";
import { type GroupLoop, workInGroup } from "../operations/group_loop.ts";
import type { MessagePrinter } from "./message_printer.ts";
import { UnreadOutput } from "./unread_output.ts";

/** Longest wait for a cluster that does not answer. */
const PATIENCE_MS = 30_000;
/** How often it is looked what the reader of a pipe has had, and what it had is committed. */
const LOOK_MS = 400;
/** So much goes into a pipe at once, and into a full one: what it has not taken whole is unread. */
const PIECE_BYTES = 32 * 1024;
const SMALL_PIECE_BYTES = 4 * 1024;

export interface GroupConsumption
  extends
    Pick<GroupLoop, "group" | "follow" | "signal" | "onWaiting">,
    Required<Pick<ConsumerOptions, "from" | "onBehind" | "onLoss" | "sessionTimeoutMs">> {
  /** A name that outlives a restart. */
  readonly instance: string | undefined;
  readonly printer: MessagePrinter;
  readonly terminal: Terminal;
}

/** Prints as {@link workInGroup} says; commits what was printed and leaves. */
export async function consumeInGroup(
  client: Client,
  topic: string,
  consumption: GroupConsumption,
): Promise<void> {
  const { printer, terminal, from, onBehind, onLoss, sessionTimeoutMs, instance } = consumption;
  const loop = {
    ...consumption,
    topics: [topic],
    room: () => printer.room,
    options: {
      from,
      onBehind,
      onLoss,
      sessionTimeoutMs,
      name: "trilog-consume",
      ...(instance === undefined ? {} : { instanceId: instance }),
      patienceMs: consumption.follow ? Infinity : PATIENCE_MS,
    },
  };
  if (terminal.stdoutIsPipe) return await consumeIntoPipe(client, loop, printer);
  // What waits in a buffer would be committed and lost if this process were killed.
  const work = async ({ partition, messages }: MessageBatch) =>
    void await printer.printOut(partition, messages);
  await workInGroup(client, { ...loop, work });
}

async function consumeIntoPipe(
  client: Client,
  loop: Omit<GroupLoop, "work">,
  printer: MessagePrinter,
): Promise<void> {
  const { signal } = loop;
  let member: Consumer | null = null;
  const output = new UnreadOutput(systemClock, (...place) => member?.settle(...place));
  const looks = every(systemClock, LOOK_MS, () => output.look());
  const work = async ({ topic, partition, messages }: MessageBatch, consumer: Consumer) => {
    member = consumer;
    const most = () => output.isFull ? SMALL_PIECE_BYTES : PIECE_BYTES;
    for (const piece of piecesOf(messages, most)) {
      if (signal.aborted) return;
      const next = piece[piece.length - 1].offset + 1;
      await output.add({ topic, partition, next }, () => printer.printOut(partition, piece));
    }
  };
  // With a signal the reader may end as well: what a full pipe holds is lost then.
  const onEnd = () => void (signal.aborted && output.isFull || output.end());
  const options = { ...loop.options, doneBy: "settle", autoCommitMs: LOOK_MS } as const;
  try {
    await workInGroup(client, { ...loop, options, work, onEnd });
  } finally {
    looks.cancel();
  }
}

/** Parts that follow each other; `most`: bytes that the next one may have, unless it is one message. */
function* piecesOf(
  messages: readonly Message[],
  most: () => number,
): Generator<readonly Message[]> {
  let first = 0;
  let sizeBytes = 0;
  for (const [at, { key, value }] of messages.entries()) {
    sizeBytes += (key?.length ?? 0) + (value?.length ?? 0) + 1;
    if (sizeBytes < most() && at < messages.length - 1) continue;
    yield messages.slice(first, at + 1);
    first = at + 1;
    sizeBytes = 0;
  }
}
