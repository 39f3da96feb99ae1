/** This module holds the little that a run has before the first call of its handler builds its state. */

import type { AttemptTrace } from "../tracing/attempt_trace.ts";
import type { FailedStep } from "./failed_steps.ts";
import type { MessageList } from "./message_list.ts";
import { Scope } from "./message_scopes.ts";
import { QueueAdvice, StepAdvice } from "./step_advice.ts";
import type { StepHost } from "./step_host.ts";

/** What the handler has returned or thrown, or the step that needs another run. */
export type Ending = { readonly output: unknown } | {
  readonly error: unknown;
  readonly step?: FailedStep;
};

/** What a child's queue knows about it. `value` is the JSON text of its result. */
export interface ChildStatus {
  readonly state: string;
  readonly value: string | null;
  readonly error: string | null;
}

const UNDECLARED = new QueueAdvice();

export class RunSetup {
  /** The spans of this attempt, or null if the client does not trace. */
  trace: AttemptTrace | null = null;
  /** Creates the topics of messages before they are stored. */
  prepareTopics: ((list: MessageList, isRetry: boolean) => Promise<void> | void) | null = null;
  /** Reads a child by its address. */
  readChild: ((address: string) => Promise<ChildStatus> | ChildStatus) | null = null;
  /** Ends the wait for the handler. It is null until the handler runs, and only its first call counts. */
  endRun: ((ending: Ending) => void) | null = null;
  queueAdvice: QueueAdvice = UNDECLARED;
  /** It is null until something needs {@link advice}. */
  builtAdvice: StepAdvice | null = null;
  /** The scope of the handler outside its steps. */
  readonly scope: Scope = new Scope();

  constructor(readonly host: StepHost) {}

  get advice(): StepAdvice {
    return this.builtAdvice ??= new StepAdvice(this.host, this.queueAdvice);
  }

  /** Returns the result of the handler or of a step in a form that may await the worker's `stop`. */
  followed(result: unknown): unknown {
    return this.host.job.calls?.follow(result) ?? result;
  }
}
