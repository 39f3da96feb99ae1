/** This module declares the options of `client.event` and of its subscriptions. */

import type { QueueSettings } from "../queues/queue_types.ts";
import type { StandardSchema } from "../queues/standard_schema.ts";
import type { Stored } from "../workflows/step_types.ts";
import type { ValueOptions } from "../values/value_options.ts";

/** The options of an event, which also apply to its subscriptions. */
export interface EventOptions<Input = unknown, Data = Stored<Input>> extends ValueOptions {
  /** Checks the data, as it is after a conversion to JSON, in `publish` and again in each worker. */
  readonly input?: StandardSchema<Input, Data> | undefined;
  /** The number of partitions if the topic is created. Defaults to 1. */
  readonly partitions?: number | undefined;
}

/**
 * The options of a subscription. Its settings apply when it is created. A starting worker applies
 * those that the code has changed.
 */
export interface SubscriptionOptions<Output = unknown, Result = Stored<Output>>
  extends QueueSettings {
  /**
   * Where a new subscription starts. With `latest`, the default, it gets the events that are published
   * after its creation. With `earliest` it also gets those that the topic still has.
   */
  readonly from?: "earliest" | "latest" | undefined;
  /** Checks the handler's value, as it is after a conversion to JSON, in the worker and in `result`. */
  readonly output?: StandardSchema<Output, Result> | undefined;
  /** For this long, a job whose data the validator refuses is left to workers of another release. */
  readonly invalidInputGraceMs?: number | undefined;
  /** The version of the handler's code, as in `client.queue`. Defaults to 1. */
  readonly version?: number | undefined;
}
