/** This module defines the subscription, which is one work group on the topic of an event. */

import { sentenceOf, toTrilogError, TrilogError } from "../../base/errors.ts";
import { sentence } from "../../base/text/sentence.ts";
import { limitedOf } from "../connection/request_limit.ts";
import { ownHistoryTopics } from "../jobs/group_configuration.ts";
import { BaseQueue } from "../queues/base_queue.ts";
import type { QueueAccess } from "../queues/queue_access.ts";
import { deleteGroupAlone } from "../queues/queue_deletion.ts";
import { type EventSource, topicsOfGroup } from "../queues/queue_setup.ts";
import type { QueueOptions } from "../queues/queue_types.ts";
import type { Stored } from "../workflows/step_types.ts";
import type { DeclaredSubscriptions } from "./declarations.ts";

/**
 * One handler of an event. Use `event.subscription` to declare it. It has a job for each published
 * event, with its own attempts, steps and result. Its `cancel` never frees the id of an event.
 */
export class Subscription<
  Input = unknown,
  Output = unknown,
  Data = Stored<Input>,
  Result = Stored<Output>,
> extends BaseQueue<Input, Output, Data, Result> {
  /** @internal */
  constructor(
    client: QueueAccess,
    group: string,
    options: QueueOptions<Input, Output, Data, Result>,
    source: EventSource,
    private readonly declarations: DeclaredSubscriptions,
  ) {
    super(client, group, options, source);
    if (!declarations.has(group)) declarations.set(group, this.setup);
  }

  /**
   * Creates the subscription and its event's topic if they are missing, and changes no settings.
   * Rejects with `not_authorized` if the user lacks a permission for that.
   */
  create(): Promise<void> {
    return this.setup.createOrFail();
  }

  /**
   * Deletes the subscription with its jobs, results and history, and returns whether it existed. The
   * event and its other subscriptions remain, and this client's `publish` no longer creates this one.
   * It first cancels its jobs as `queue.delete` does. Rejects with `group_not_empty` while it has
   * workers.
   */
  delete(): Promise<boolean> {
    return this.deleteParts().catch((thrown) =>
      Promise.reject(this.setup.ownError(thrown, "delete"))
    );
  }

  /** Deletes the group, and then the history. */
  private async deleteParts(): Promise<boolean> {
    const { client, name, setup } = this;
    setup.requireNoOtherTopic("delete", await topicsOfGroup(client, name));
    const history = await client.jobs(name).describe().then(
      ({ settings }) => settings.history,
      (thrown) =>
        toTrilogError(thrown).code === "no_such_group" ? undefined : Promise.reject(thrown),
    );
    // The group comes first, because its workers may refuse the deletion.
    const existed = await deleteGroupAlone(limitedOf(client), name, this.surroundings.warn);
    this.declarations.delete(name);
    setup.reset();
    const topics = ownHistoryTopics(name, history);
    for (const [at, topic] of topics.entries()) {
      await client.deleteTopic(topic, { acceptLoss: true }).catch((cause) => {
        // A repeated call would find no group, and so no history.
        const advice = `Delete ${topics.slice(at).join(" and ")} with trilog topic delete`;
        const failure = sentenceOf(toTrilogError(cause));
        const reason = sentence`its history may remain. ${advice}. ${failure}`;
        const message = sentence`Cannot finish the deletion of subscription ${name}: ${reason}`;
        throw new TrilogError("outcome_unknown", message, { cause });
      });
    }
    return existed;
  }
}
