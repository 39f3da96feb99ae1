/** This module defines the event, which is a topic that has a work group for each of its handlers. */

import { sentenceOf, toTrilogError, TrilogError } from "../../base/errors.ts";
import { unwrapDiskFull } from "../../base/async/retry.ts";
import { sentence } from "../../base/text/sentence.ts";
import { eventOfGroup, groupOfSubscription } from "../../protocol/groups/subscriptions.ts";
import { type Deadline, setUpWithin } from "../connection/deadline.ts";
import { repeatedAfterRestore } from "../connection/succession.ts";
import { underlyingRefusal } from "../connection/unknown_outcomes.ts";
import { limitedOf } from "../connection/request_limit.ts";
import { TopicAdmin } from "../topic_admin.ts";
import { splitOptions } from "../jobs/call_deadlines.ts";
import { encodeJob } from "../jobs/enqueue.ts";
import type { DeadlineOptions, Enqueued, EnqueueOptions } from "../jobs/enqueue_options.ts";
import { jsonOf, requireSchema } from "../jobs/job_json.ts";
import { integerOption, nameOption, requireKnownOptions } from "../options.ts";
import { QUEUE_SETTINGS } from "../queues/base_queue.ts";
import type { QueueAccess } from "../queues/queue_access.ts";
import {
  AddManyError,
  checkingRequests,
  type RowSending,
  sendInChunks,
} from "../queues/queue_batches.ts";
import { queueError } from "../queues/queue_errors.ts";
import { encodeInputWithin } from "../queues/queue_input.ts";
import { missingTopicError, requireNoQueue } from "../queues/queue_setup.ts";
import type { AddOptions, JobToAdd } from "../queues/queue_types.ts";
import { requireQueueOptions } from "../queues/queue_defaults.ts";
import type { Stored } from "../workflows/step_types.ts";
import { VALUE_OPTION_NAMES, valueOptionsOf } from "../values/json_values.ts";
import { type DeclaredSubscriptions, declareEvent } from "./declarations.ts";
import type { EventOptions, SubscriptionOptions } from "./event_types.ts";
import { Subscription } from "./subscription.ts";

const SUBSCRIPTION_OPTIONS = [
  "from",
  "output",
  "invalidInputGraceMs",
  "version",
  ...QUEUE_SETTINGS,
];

/**
 * A kind of event, such as `order-paid`. Use `client.event` to declare it. Its name is that of an
 * until-done topic, which is created on first use. `publish` takes an `Input`, and the handlers of
 * all subscriptions receive `Data`.
 */
export class EventTopic<Input = unknown, Data = Stored<Input>> {
  /** The name of the event and its topic. */
  readonly name: string;
  private readonly subscriptions: DeclaredSubscriptions;
  private topicCreation: Promise<boolean> | null = null;

  /** @internal */
  constructor(
    private readonly client: QueueAccess,
    name: string,
    private readonly options: EventOptions<Input, Data>,
  ) {
    this.name = nameOption("name", name);
    if (eventOfGroup(groupOfSubscription(name, "name")) === null) {
      const reason = "that name is reserved, because the groups of SQS queues begin with sqs and " +
        "a dot. Choose a name that is not sqs, and does not begin with sqs and a dot";
      throw new TrilogError("invalid_argument", `Cannot use event ${name}: ${reason}`);
    }
    const advice = ". Settings such as retries belong to each subscription";
    requireKnownOptions(options, ["input", "partitions", ...VALUE_OPTION_NAMES], [], advice);
    valueOptionsOf(options);
    requireSchema("input", options.input);
    integerOption("partitions", options.partitions ?? 1, 1);
    this.subscriptions = declareEvent(client, name, (check) => this.prepareForJob(check));
  }

  /**
   * Declares a subscription, which is the work group `EVENT.NAME`. Its name must not contain a dot.
   * It is created by `create`, by this client's next `publish`, or by its first worker. It has the
   * rules and defaults of `client.queue`.
   */
  subscription<Output = unknown, Result = Stored<Output>>(
    name: string,
    options: SubscriptionOptions<Output, Result> = {},
  ): Subscription<Input, Output, Data, Result> {
    if (nameOption("name", name).includes(".")) {
      const reason = "its name contains a dot, which separates an event's name from a " +
        "subscription's name. Choose a name without a dot";
      throw new TrilogError("invalid_argument", `Cannot use subscription ${name}: ${reason}`);
    }
    requireQueueOptions(options, SUBSCRIPTION_OPTIONS);
    const { from = "latest", ...own } = options;
    return new Subscription(
      this.client,
      groupOfSubscription(this.name, name),
      { ...this.options, ...own },
      { event: this.name, from },
      this.subscriptions,
    );
  }

  /** Another name for {@link subscription}. */
  workflow<Output = unknown, Result = Stored<Output>>(
    name: string,
    options: SubscriptionOptions<Output, Result> = {},
  ): Subscription<Input, Output, Data, Result> {
    return this.subscription(name, options);
  }

  /**
   * Creates the topic and the subscriptions that this client has declared, unless they exist. Rejects
   * with `not_authorized` if the user lacks a permission for that.
   */
  async create(): Promise<void> {
    await requireNoQueue(this.client, this.name);
    await this.createTopic();
    for (const setup of this.subscriptions.values()) await setup.createOrFail();
  }

  /**
   * Stores an event once for all subscriptions, and resolves when it is durable. It first creates the
   * subscriptions that this client has declared, and rejects with `not_authorized` if one would miss
   * the event because the user may not create it. The errors are those of `queue.add`, and so are the
   * options, except `singleton`.
   */
  async publish(
    data: Input,
    options: Omit<AddOptions, "singleton"> & DeadlineOptions = {},
  ): Promise<Enqueued> {
    const { job, deadline } = splitOptions(this.client, options);
    refuseSingleton(job);
    const { tracing } = this.client;
    const store = (given: EnqueueOptions) =>
      repeatedAfterRestore(this.client, () => this.store(data, given, deadline))
        .catch((thrown) => Promise.reject(queueError("event", this.name, thrown, "publish")));
    return await (tracing?.sendOne(this.name, job, store) ?? store(job));
  }

  /** Validates and stores one event, and creates its topic again if that has been deleted. */
  private async store(
    data: Input,
    options: EnqueueOptions,
    deadline: Deadline | undefined,
  ): Promise<Enqueued> {
    const action = "publish an event with this data";
    const value = await encodeInputWithin(deadline, data, this.options, action);
    for (let isRepeated = false;; isRepeated = true) {
      try {
        const hasTopic = await setUpWithin(deadline, this.client, () => this.prepare());
        return await this.client.storeJob(this.name, value, options, deadline).catch((thrown) => {
          const isMissing = !hasTopic && toTrilogError(thrown).code === "no_such_topic";
          throw isMissing ? missingTopicError(`event ${this.name}`, this.name, thrown) : thrown;
        });
      } catch (thrown) {
        if (!(thrown instanceof TrilogError)) throw thrown;
        if (isRepeated || thrown.code !== "no_such_topic") throw unwrapDiskFull(thrown);
      }
      this.reset();
    }
  }

  /** @internal */
  get declared(): EventOptions<Input, Data> {
    return this.options;
  }

  /**
   * Publishes the rows of a relay, which has run the validator itself.
   *
   * @internal
   */
  addRows(events: readonly JobToAdd<Input>[], rows: RowSending): Promise<unknown> {
    const store = (traced: readonly JobToAdd<Input>[]) => this.storeRows(traced, rows);
    return this.client.tracing?.sendMany(this.name, events, store) ?? store(events);
  }

  /** Throws `AddManyError` if only some of the rows were stored. */
  private async storeRows(events: readonly JobToAdd<Input>[], rows: RowSending): Promise<unknown> {
    const client = checkingRequests(this.client, rows.requireRecent);
    events.forEach(refuseSingleton);
    const encoded = events.map(({ data, ...options }) =>
      encodeJob(jsonOf(data, "the event") ?? "", options, client.clock.wallMs())
    );
    await this.prepare();
    const { deliveries, error } = await sendInChunks(client, this.name, encoded, rows.requestIds);
    if (error === null) return deliveries;
    // The relay tries again, and reads only which of the rows were stored.
    if (error.code === "no_such_topic") this.reset();
    throw deliveries.some(Boolean) ? new AddManyError(error, deliveries as never) : error;
  }

  /**
   * The coordinator sends a job's messages, so no error tells this object of a deletion.
   *
   * @internal
   */
  async prepareForJob(mayBeDeleted: boolean): Promise<void> {
    if (mayBeDeleted) {
      await this.client.topic(this.name).catch((thrown) => {
        if (toTrilogError(thrown).code === "no_such_topic") this.reset();
      });
    }
    await this.prepare();
  }

  /** Makes the next call of {@link prepare} check again, because the topic was deleted. */
  private reset(): void {
    this.topicCreation = null;
    for (const setup of this.subscriptions.values()) setup.reset();
  }

  /** Creates what is missing and what the user may create. Returns false if the topic was refused. */
  private async prepare(): Promise<boolean> {
    const isCreated = await (this.topicCreation ??= this.createTopicIfAllowed());
    await Promise.all(Array.from(this.subscriptions.values(), (setup) => setup.create()))
      .catch((thrown) => {
        // No subscription can exist without the topic, so the user needs to hear of that first.
        if (isCreated || toTrilogError(thrown).code !== "not_authorized") throw thrown;
        this.topicCreation = null;
        throw missingTopicError(`event ${this.name}`, this.name, thrown);
      });
    return isCreated;
  }

  /** Returns false if the user may not create the topic. A failure is not remembered. */
  private async createTopicIfAllowed(): Promise<boolean> {
    try {
      await this.createTopic();
      return true;
    } catch (thrown) {
      const error = toTrilogError(thrown);
      if (underlyingRefusal(error).code === "not_authorized") return false;
      this.topicCreation = null;
      if (error.code !== "outcome_unknown") throw thrown;
      // The event has not been sent, so the caller may safely publish it again.
      const text = sentence`Cannot create event ${this.name}: ${sentenceOf(error)}`;
      throw new TrilogError("unavailable", text, { cause: thrown });
    }
  }

  /** Needs no permission if the topic exists. */
  private async createTopic(): Promise<void> {
    const { client, name, options: { partitions = 1 } } = this;
    await new TopicAdmin(limitedOf(client)).ensure(name, { partitions, untilDone: true });
  }
}

function refuseSingleton({ singleton }: EnqueueOptions): void {
  if (singleton === undefined) return;
  const reason = "an event reaches several subscriptions. Add the job to a queue instead";
  throw new TrilogError("invalid_argument", `Cannot use option singleton: ${reason}`);
}
