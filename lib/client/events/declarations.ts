/**
 * This module remembers the events and subscriptions that a program has declared. They belong to the
 * client, because the module that publishes an event may not share its object with those that subscribe.
 */

import { TrilogError } from "../../base/errors.ts";
import { isQueueDeclared } from "../queues/declared_queues.ts";
import type { QueueSetup } from "../queues/queue_setup.ts";

/** The subscriptions of one event, by the names of their groups. */
export type DeclaredSubscriptions = Map<string, QueueSetup>;

/** Creates an event as `publish` does. With `mayBeDeleted`, it first checks that the topic exists. */
type Prepare = (mayBeDeleted: boolean) => Promise<unknown>;

interface DeclaredEvent {
  readonly subscriptions: DeclaredSubscriptions;
  readonly prepare: Prepare;
}

const declaredEvents = new WeakMap<object, Map<string, DeclaredEvent>>();

/** Only the `prepare` of an event's first declaration is kept. */
export function declareEvent(
  client: object,
  name: string,
  prepare: Prepare,
): DeclaredSubscriptions {
  if (isQueueDeclared(client, name)) throw collision("event", name, "a queue");
  const events = declaredEvents.get(client) ?? new Map<string, DeclaredEvent>();
  const event = events.get(name) ?? { subscriptions: new Map<string, QueueSetup>(), prepare };
  declaredEvents.set(client, events.set(name, event));
  return event.subscriptions;
}

/** Creates the declared events to which a job sends messages. Returns null if it sends to none. */
export function prepareEvents(
  client: object,
  messages: readonly { readonly topic: string }[],
  mayBeDeleted: boolean,
): Promise<unknown> | null {
  const declared = declaredEvents.get(client);
  if (declared === undefined || messages.length === 0) return null;
  const events = [...new Set(messages.flatMap(({ topic }) => declared.get(topic) ?? []))];
  return events.length === 0 ? null : Promise.all(events.map((one) => one.prepare(mayBeDeleted)));
}

export function requireNoEventNamed(client: object, queue: string): void {
  if (declaredEvents.get(client)?.has(queue)) throw collision("queue", queue, "an event");
}

function collision(kind: string, name: string, other: string): TrilogError {
  const reason = `${other} has this name. Choose another one`;
  return new TrilogError("invalid_argument", `Cannot use ${kind} ${name}: ${reason}`);
}
