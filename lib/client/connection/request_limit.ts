/**
 * This module creates views of a client whose requests end early. Workers, consumers and transactions
 * use none, because a renewal that gives up early would lose its lease.
 */

import type { Clock } from "../../base/time/clock.ts";
import type { ClusterMetadata, TopicMetadata } from "../../protocol/mod.ts";
import type { PartitionRequests } from "./access.ts";
import { Deadline, NO_ANSWER, setUpWithin } from "./deadline.ts";
import type { Managers } from "./managers.ts";

/** The members of a client that wait for servers. */
interface Requests extends Lookups, Pick<PartitionRequests, "partitionRequest"> {
  readonly pinned: Requests;
  readonly managers: Pick<Managers, "request" | "silence">;
}

interface Lookups {
  topic(name: string): Promise<TopicMetadata>;
  recentTopic(name: string): Promise<TopicMetadata>;
  latestMetadata(deadlineMs?: number): Promise<void>;
  refresh(deadlineMs?: number): Promise<ClusterMetadata>;
}

type LimitedClient = Requests & { readonly clock: Clock; readonly timeoutMs: number };

const views = new WeakMap<object, object>();

/** Returns the view of a client whose requests end within its `timeoutMs`, if it has one. */
export function limitedOf<Access extends object>(access: Access): Access {
  const client = access as Access & LimitedClient;
  if (client.timeoutMs === undefined) return access;
  if (!views.has(client)) {
    const view = Object.create(client, Object.getOwnPropertyDescriptors(limitedRequests(client)));
    views.set(client, view).set(view, view);
  }
  return views.get(client) as Access;
}

/** Returns a view of a client for one call, whose requests end at its deadline, if it has one. */
export function endingAt<Access extends object>(
  access: Access,
  deadline: Deadline | undefined,
): Access {
  if (deadline === undefined) return access;
  const client = access as Access & LimitedClient;
  const reason = () => client.managers.silence ?? NO_ANSWER;
  const within = <T>(send: () => Promise<T>, isRead = false) =>
    isRead ? setUpWithin(deadline, client, send) : deadline.race(send, reason, true);
  const requests: Omit<Requests, "pinned"> = {
    ...lookupsOf(client, (work) => setUpWithin(deadline, client, work)),
    managers: {
      get silence() {
        return client.managers.silence;
      },
      request: (method, ...rest) =>
        within(() => client.managers.request(method, ...rest), method.isRead),
    },
    partitionRequest(topic, partition, method, request, options) {
      const send = () =>
        client.partitionRequest(topic, partition, method, request, { ...options, deadline });
      return options.append === undefined ? within(send, method.isRead) : send();
    },
  };
  return Object.assign(Object.create(client), requests);
}

/** Returns how long the leader may delay its response to a request, in milliseconds. */
export function longPollMs(request: object): number {
  return "maxWaitMs" in request && typeof request.maxWaitMs === "number" ? request.maxWaitMs : 0;
}

function limitedRequests(client: LimitedClient): Requests {
  const { clock, timeoutMs } = client;
  // Workers may share a lookup of metadata, so only the wait for it is shortened.
  const lookUp = <T>(work: () => Promise<T>) =>
    new Deadline(clock, timeoutMs).race(work, () => client.managers.silence ?? NO_ANSWER);
  return {
    get pinned() {
      return limitedOf(client.pinned);
    },
    managers: {
      get silence() {
        return client.managers.silence;
      },
      request: (method, request, deadlineMs, pollMs) =>
        client.managers.request(
          method,
          request,
          Math.min(deadlineMs, timeoutMs + (pollMs ?? 0)),
          pollMs,
          undefined,
          clock.monotonicMs() + timeoutMs + (pollMs ?? 0),
        ),
    },
    partitionRequest(topic, partition, method, request, options) {
      const limitMs = timeoutMs + longPollMs(request);
      const deadlineMs = Math.min(options.deadlineMs, limitMs);
      const latestMs = Math.min(options.latestMs ?? Infinity, clock.monotonicMs() + limitMs);
      return client.partitionRequest(topic, partition, method, request, {
        ...options,
        deadlineMs,
        latestMs,
      });
    },
    ...lookupsOf(client, lookUp),
  };
}

function lookupsOf(client: Lookups, lookUp: <T>(work: () => Promise<T>) => Promise<T>): Lookups {
  return {
    topic: (name) => lookUp(() => client.topic(name)),
    recentTopic: (name) => lookUp(() => client.recentTopic(name)),
    latestMetadata: (deadlineMs) => lookUp(() => client.latestMetadata(deadlineMs)),
    refresh: (deadlineMs) => lookUp(() => client.refresh(deadlineMs)),
  };
}
