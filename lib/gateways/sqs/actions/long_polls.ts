/**
 * This module runs the long polls of one server, and ends them when their caller disconnects or
 * loses its permission, or when their server stops.
 *
 * A poll is "forwarded" while it waits at the queue's coordinator. As long as a forwarded poll gets
 * nothing, further polls of that queue would get nothing either, so they are "held" in this server.
 * All of them are forwarded as soon as a poll gets a message or fails.
 */

import type { Clock, Timer } from "../../../base/time/clock.ts";
import { every } from "../../../base/async/periodic.ts";
import type { ActionContext } from "../action.ts";
import type { Queue } from "./catalog.ts";

const CHECK_INTERVAL_MS = 200;
/** Polls are held once their queue has had nothing for this long, so a busy queue holds none. */
const IDLE_AFTER_MS = 1_000;
/** A shorter poll is never held, because it could end before a failover of the coordinator does. */
const MIN_HELD_MS = 5_000;

export interface LongPoll<Message> {
  readonly queue: Queue;
  readonly waitMs: number;
  /** Whether the poll may get messages that no other poll can get, so that it cannot be held. */
  readonly isRepeatable: boolean;
  /** Aborts when the caller disconnects or loses its permission. */
  readonly signal: AbortSignal;
  /** Waits at the coordinator. The signal aborts when the poll should return early. */
  readonly forward: (waitMs: number, signal: AbortSignal) => Promise<Message[]>;
}

interface HeldPoll {
  readonly mustEnd: () => boolean;
  readonly endMs: number;
  readonly release: (isForwarded: boolean) => void;
}

/** The polls of one queue. At least one of them is forwarded. */
interface QueuePolls {
  forwarded: number;
  readonly held: Set<HeldPoll>;
  idleSinceMs: number;
}

/** One timer serves all polls of a server, so that idle polls cost almost nothing. */
class LongPolls {
  /** A queue whose attributes change gets a new key, so its next poll reaches the coordinator. */
  private readonly queues = new Map<Queue, QueuePolls>();
  private readonly forwarded = new Map<AbortController, () => boolean>();
  private timer: Timer | null = null;

  constructor(private readonly clock: Clock) {}

  async run<Message>(context: ActionContext, poll: LongPoll<Message>): Promise<Message[]> {
    const { queue, waitMs, isRepeatable, signal } = poll;
    const mustEnd = () => signal.aborted || context.isServerStopping();
    const nowMs = this.clock.monotonicMs();
    const endMs = nowMs + waitMs;
    const polls = this.queues.get(queue) ?? { forwarded: 0, held: new Set(), idleSinceMs: nowMs };
    this.queues.set(queue, polls);
    this.timer ??= every(this.clock, CHECK_INTERVAL_MS, () => this.check());
    const isIdle = nowMs - polls.idleSinceMs >= IDLE_AFTER_MS;
    if (!isIdle || isRepeatable || waitMs < MIN_HELD_MS) polls.forwarded += 1;
    else if (!await new Promise((release) => polls.held.add({ mustEnd, endMs, release }))) {
      return [];
    }
    let isEmpty = false;
    try {
      const messages = await this.forward(context, poll, endMs);
      isEmpty = messages.length === 0;
      return messages;
    } finally {
      this.onReturned(queue, polls, isEmpty);
    }
  }

  private async forward<Message>(context: ActionContext, poll: LongPoll<Message>, endMs: number) {
    const controller = new AbortController();
    const abort = () => controller.abort();
    if (poll.signal.aborted) abort();
    poll.signal.addEventListener("abort", abort);
    this.forwarded.set(controller, context.isServerStopping);
    try {
      return await poll.forward(Math.max(0, endMs - this.clock.monotonicMs()), controller.signal);
    } finally {
      poll.signal.removeEventListener("abort", abort);
      this.forwarded.delete(controller);
    }
  }

  private onReturned(queue: Queue, polls: QueuePolls, isEmpty: boolean): void {
    polls.forwarded -= 1;
    if (!isEmpty) {
      polls.idleSinceMs = this.clock.monotonicMs();
      for (const poll of polls.held) release(polls, poll, true);
    } else if (polls.forwarded === 0 && polls.held.size > 0) {
      // The poll that ends last can stand in for the others for the longest time.
      const last = polls.held.values().reduce((one, other) =>
        other.endMs > one.endMs ? other : one
      );
      release(polls, last, true);
    }
    if (polls.forwarded === 0) this.queues.delete(queue);
    if (this.queues.size > 0) return;
    this.timer?.cancel();
    this.timer = null;
  }

  private check(): void {
    for (const [controller, isOver] of this.forwarded) if (isOver()) controller.abort();
    const nowMs = this.clock.monotonicMs();
    for (const polls of this.queues.values()) {
      for (const poll of polls.held) {
        if (nowMs >= poll.endMs || poll.mustEnd()) release(polls, poll, false);
      }
    }
  }
}

/** Forwards a held poll, or ends it without a message. */
function release(polls: QueuePolls, poll: HeldPoll, isForwarded: boolean): void {
  polls.held.delete(poll);
  if (isForwarded) polls.forwarded += 1;
  poll.release(isForwarded);
}

const POLLS = new WeakMap<object, LongPolls>();

/** Returns the messages of a poll, or none if its time is over or it was ended early. */
export function longPoll<Message>(
  context: ActionContext,
  poll: LongPoll<Message>,
): Promise<Message[]> {
  const { client, clock } = context;
  if (!POLLS.has(client)) POLLS.set(client, new LongPolls(clock));
  return POLLS.get(client)!.run(context, poll);
}
