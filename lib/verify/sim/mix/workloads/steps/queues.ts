/** This module declares the queues of the workload `steps`, as each of its programs does. */

import type { Queue } from "../../../../../client/queues/queue.ts";
import type { Session } from "../../session.ts";
import type { Value } from "./ledger.ts";
import { OUTCOMES_TOPIC, type Settings } from "./settings.ts";

export type WorkflowQueue = Queue<string, Value, string, Value>;

/** A queue object remembers that it has created its queue, so a process keeps it. */
const declared = new WeakMap<Session, Map<string, WorkflowQueue>>();

export function queueOf(session: Session, settings: Settings, name: string): WorkflowQueue {
  return declared.getOrInsertComputed(session, () => new Map()).getOrInsertComputed(name, () => {
    const { isOrdered, hasRetries } = settings.queues.find((queue) => queue.name === name)!;
    return session.client.queue(name, {
      outcomes: OUTCOMES_TOPIC,
      ordered: isOrdered,
      leaseMs: settings.leaseMs,
      retries: hasRetries ? 1_000 : 0,
      backoffMs: 20,
      longestBackoffMs: 500,
    });
  });
}
