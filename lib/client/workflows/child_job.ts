/** This module defines the description of a child job, which `queue.child` returns. */

import type { ChildOutcome, SendOptions } from "./step_types.ts";

/** What a child needs from its queue. */
export interface ChildSource<Result> {
  /** The name of the queue. */
  readonly queue: string;
  readonly options: SendOptions;
  /** The `QueueOptions` of the queue. Naming that type here would make the imports circular. */
  readonly declared: object;
  /** Creates the queue if necessary. */
  readonly create: () => Promise<void>;
  /** Makes the next call of `create` check again whether the queue exists. */
  readonly reset: () => void;
  /** Returns the JSON text of the validated input. */
  readonly encode: () => Promise<string>;
  readonly decode: ((value: unknown) => Promise<Result>) | undefined;
}

/** A job that does not exist until a handler passes it to `job.children`. */
export class ChildJob<Result = unknown> {
  /** This property has no value. It lets the compiler infer the type of the child's outcome. */
  declare readonly outcome: ChildOutcome<Result>;
  /** @internal */
  readonly source: ChildSource<Result>;

  /** @internal */
  constructor(source: ChildSource<Result>) {
    this.source = source;
  }
}

/** The outcomes of a list of children, each with the result type of its queue. */
export type ChildOutcomes<Children extends readonly ChildJob[]> = {
  -readonly [At in keyof Children]: Children[At]["outcome"];
};
