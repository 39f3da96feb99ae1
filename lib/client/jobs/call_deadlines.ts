/** This module reads the options `timeoutMs` and `signal` of a call that adds jobs. */

import { Deadline } from "../connection/deadline.ts";
import { durationOption, requireKnownOptions, signalOption } from "../options.ts";
import { type FieldNames, requireKnownFields } from "../known_fields.ts";
import { type EnqueueAccess, OPTION_NAMES } from "./enqueue.ts";
import type { DeadlineOptions, EnqueueOptions } from "./enqueue_options.ts";

const DEADLINE_OPTIONS: FieldNames<DeadlineOptions> = { timeoutMs: true, signal: true };
const ADD_OPTION_NAMES = [...OPTION_NAMES, ...Object.keys(DEADLINE_OPTIONS)];

type Caller = Pick<EnqueueAccess, "clock" | "timeoutMs">;

/** Starts the deadline of a call. Returns undefined if only the defaults apply. */
export function deadlineOf(client: Caller, options: DeadlineOptions): Deadline | undefined {
  const { timeoutMs = client.timeoutMs } = options;
  const signal = signalOption(options.signal);
  if (timeoutMs === undefined) return signal && new Deadline(client.clock, Infinity, signal);
  return new Deadline(client.clock, durationOption("timeoutMs", timeoutMs, 1), signal);
}

/** Like {@link deadlineOf}, for a call that has no other options. */
export function callDeadlineOf(
  client: Caller,
  call: string,
  options: DeadlineOptions | undefined,
): Deadline | undefined {
  requireKnownFields(`the options of ${call}`, options, DEADLINE_OPTIONS);
  return deadlineOf(client, options ?? {});
}

/** Separates the options of a job from those of its call. `advice` follows an unknown option. */
export function splitOptions(
  client: Caller,
  options: EnqueueOptions & DeadlineOptions,
  advice?: string,
): { job: EnqueueOptions; deadline: Deadline | undefined } {
  requireKnownOptions(options, ADD_OPTION_NAMES, [], advice);
  const deadline = deadlineOf(client, options);
  if (!("timeoutMs" in options || "signal" in options)) return { job: options, deadline };
  const { timeoutMs: _timeoutMs, signal: _signal, ...job } = options;
  return { job, deadline };
}
