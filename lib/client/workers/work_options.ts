/** This module declares the options of a worker. */

import type { PartitionRequests } from "../connection/access.ts";
import type { Managers } from "../connection/managers.ts";
import type { EarlyStops } from "../early_stops.ts";
import type { LogWriter } from "../logs/log_writer.ts";
import type { Tracing } from "../tracing/tracing.ts";
import type { Proximity } from "./proximity.ts";
import type { ValueOptions } from "../values/value_options.ts";

/**
 * The options of a worker. When the worker starts, the retry, lease, dead-letter and ordering
 * options become the settings of its whole group. Omitted settings keep their current values.
 */
export interface WorkOptions extends ValueOptions {
  /** The name of the work group. All workers of a group share its jobs. */
  readonly group: string;
  /** The number of times that a failed job is retried. Defaults to 12 for a new group. */
  readonly retries?: number;
  /**
   * The delay before the first retry, in milliseconds. It doubles with each further retry. Defaults
   * to 1,000 for a new group.
   */
  readonly backoffMs?: number;
  /** The maximum delay between retries, in milliseconds. Defaults to 600,000 for a new group. */
  readonly longestBackoffMs?: number;
  /**
   * How long a worker keeps its jobs without contacting the coordinator, in milliseconds. Defaults
   * to 30,000 for a new group.
   */
  readonly leaseMs?: number;
  /**
   * The dead-letter topic, which receives copies of dead (permanently failed) jobs. With an empty
   * string the group has no such topic, and dead jobs stay listed in the group.
   */
  readonly deadLetters?: string;
  /** Whether jobs with the same key run one at a time, in order. */
  readonly ordered?: boolean;
  /** Where the group starts in a topic that it does not have yet. A new group has `earliest`. */
  readonly from?: "earliest" | "latest";
  /**
   * The maximum number of jobs to prefetch. Prefetched jobs are unavailable to other workers.
   * With 0, the worker fetches only the jobs that it starts at once. Defaults to 1,000.
   */
  readonly prefetch?: number;
  /**
   * Whether a job's signal aborts once the worker has been unable to renew its lease for `leaseMs`.
   * That also happens during an outage of the whole cluster, and can cost the job an attempt.
   * Defaults to false, with which a handler continues until the worker reaches the cluster again.
   */
  readonly abortWhenCutOff?: boolean | undefined;
  /** The name of this application in `trilog group describe`. Defaults to the client's name. */
  readonly name?: string;
}

/**
 * The option by which a queue gives its version to its worker. It is a symbol because any other
 * worker would receive the jobs of that version without checking their records.
 *
 * @internal
 */
export const WORKFLOW_VERSION: unique symbol = Symbol("version");

/** @internal */
export function versionOf(options: WorkOptions & { readonly [WORKFLOW_VERSION]?: number }): number {
  return options[WORKFLOW_VERSION] ?? 0;
}

/** The part of the client that a worker uses. */
export interface WorkAccess extends PartitionRequests {
  /** The name that the application has given its client. */
  readonly name?: string | undefined;
  readonly managers: Managers;
  readonly newRequestId: () => string;
  readonly tracing?: Tracing | undefined;
  /** @internal */
  readonly logWriter?: LogWriter | undefined;
  /** @internal */
  readonly proximity?: Proximity | undefined;
  /** @internal */
  readonly isClosed?: boolean | undefined;
  /** @internal */
  readonly earlyStops?: EarlyStops | undefined;
  /** Receives a worker's warnings instead of the standard error. */
  readonly warn?: ((line: string) => void) | undefined;
}
