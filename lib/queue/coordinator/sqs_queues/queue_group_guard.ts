/**
 * This module reserves the work group of an SQS queue for the queue's administrators. Deleting or
 * resetting that group would bring deleted messages back, and its settings and topics decide what
 * reaches the dead-letter queue. Other groups whose names start with `sqs.` are not restricted.
 */

import type { Clock } from "../../../base/clock.ts";
import { toTrilogError } from "../../../base/errors.ts";
import type { Access, Principal } from "../../access/access.ts";
import type { Client } from "../../client/client.ts";
import {
  SQS_GROUP_PREFIX,
  SQS_OPTION_PREFIX,
  topicOptionsMethod,
  type WorkRequest,
} from "../../protocol/mod.ts";
import { mayChangeSettings } from "../work_groups/work_rules.ts";

/** The option that `CreateQueue` gives a topic. */
const DECLARED_OPTION = `${SQS_OPTION_PREFIX}CreatedTimestamp`;
const REQUEST_MS = 2_000;
/** How long the list of queues is used for workers, whose requests are frequent. */
const WORKER_CACHE_MS = 5_000;

export class QueueGroupGuard {
  private known: { readonly queues: ReadonlySet<string>; readonly atMs: number } | null = null;

  constructor(
    private readonly options: {
      readonly access: Access;
      readonly clock: Clock;
      readonly queue: Client;
    },
  ) {}

  /** Requires the permission `admin` for a queue if `group` is that queue's group. */
  async requireToChange(principal: Principal, group: string, maxAgeMs = 0): Promise<void> {
    const name = this.restrictedName(principal, group);
    if (name === null || !await this.isQueue(name, maxAgeMs)) return;
    this.options.access.authorize(principal, "admin", name);
  }

  /** Returns whether a worker's request needs {@link requireToWork}. */
  concerns(principal: Principal, request: WorkRequest): boolean {
    const name = this.restrictedName(principal, request.group);
    if (name === null) return false;
    return request.topics.some((topic) => topic !== name) ||
      (mayChangeSettings(request) && Object.values(request.settings).some((one) => one !== null));
  }

  /** `isChange` is true if the request would add a topic to the group or change its settings. */
  requireToWork(principal: Principal, request: WorkRequest, isChange: boolean): Promise<void> {
    const maxAgeMs = isChange || mayChangeSettings(request) ? 0 : WORKER_CACHE_MS;
    return this.requireToChange(principal, request.group, maxAgeMs);
  }

  /** Returns the queue name in a group's name, unless the caller may administer such a queue. */
  private restrictedName(principal: Principal, group: string): string | null {
    if (!group.startsWith(SQS_GROUP_PREFIX)) return null;
    const name = group.slice(SQS_GROUP_PREFIX.length);
    return this.options.access.allows(principal, "admin", name) ? null : name;
  }

  private async isQueue(name: string, maxAgeMs: number): Promise<boolean> {
    const { clock, queue } = this.options;
    if (this.known === null || clock.monotonicMs() - this.known.atMs >= maxAgeMs) {
      const queues = await queue.managers
        .request(topicOptionsMethod, { consistency: "linearizable" }, REQUEST_MS)
        .then(({ topics }) => {
          const declared = topics.filter(({ options }) =>
            options.some((option) => option.name === DECLARED_OPTION)
          );
          return new Set(declared.map(({ topic }) => topic));
        }, (thrown) => {
          // Running workers continue without the managers. A change waits for them, because the
          // list may be older than the queue.
          if (this.known === null || maxAgeMs === 0) throw toTrilogError(thrown);
          return this.known.queues;
        });
      this.known = { queues, atMs: clock.monotonicMs() };
    }
    return this.known.queues.has(name);
  }
}
