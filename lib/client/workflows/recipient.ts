/** This module declares what a job needs from a queue or an event to which it sends messages. */

import type { DefeatingSettings } from "../jobs/defeated_options.ts";
import type { StandardSchema } from "../queues/standard_schema.ts";
import type { ValueOptions } from "../values/value_options.ts";

export interface Recipient {
  readonly name: string;
  readonly declared: ValueOptions & DefeatingSettings & {
    readonly input?: StandardSchema | undefined;
  };
  /** Creates it if necessary. With `mayBeDeleted`, it first checks that the topic still exists. */
  prepareForJob(mayBeDeleted: boolean): Promise<void>;
}

export function isRecipient(given: unknown): given is Recipient {
  return typeof (given as Partial<Recipient> | null)?.prepareForJob === "function";
}
