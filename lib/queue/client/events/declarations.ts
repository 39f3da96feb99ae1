/**
 * This module remembers the events and subscriptions that a program has declared. They belong to the
 * client, because the module that publishes an event may not share its object with those that subscribe.
 */

import { TrilogError } from "../../../base/errors.ts";
import { isQueueDeclared } from "../queues/child_queues.ts";
import type { QueueSetup } from "../queues/queue_setup.ts";

/** The subscriptions of one event, by the names of their groups. */
export type DeclaredSubscriptions = Map<string, QueueSetup>;

const declaredEvents = new WeakMap<object, Map<string, DeclaredSubscriptions>>();

export function declareEvent(client: object, name: string): DeclaredSubscriptions {
  if (isQueueDeclared(client, name)) throw collision("event", name, "a queue");
  const events = declaredEvents.get(client) ?? new Map<string, DeclaredSubscriptions>();
  const subscriptions = events.get(name) ?? new Map<string, QueueSetup>();
  declaredEvents.set(client, events.set(name, subscriptions));
  return subscriptions;
}

export function requireNoEventNamed(client: object, queue: string): void {
  if (declaredEvents.get(client)?.has(queue)) throw collision("queue", queue, "an event");
}

function collision(kind: string, name: string, other: string): TrilogError {
  const reason = `${other} has this name. Choose another one`;
  return new TrilogError("invalid_argument", `Cannot use ${kind} ${name}: ${reason}`);
}
