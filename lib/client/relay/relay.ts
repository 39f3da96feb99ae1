/** This module defines the relay, which moves the rows of an outbox table to their queues. */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import type { Clock } from "../../base/time/clock.ts";
import { isCausedByClosedClient, TrilogError } from "../../base/errors.ts";
import { visible } from "../../base/text/visible.ts";
import { validDelayMs } from "../../protocol/jobs/delays.ts";
import { ApplicationCalls } from "../application_calls.ts";
import type { EarlyStops } from "../early_stops.ts";
import { asError } from "../workers/job_errors.ts";
import { DEFAULT_UNIQUE_FOR_MS } from "../jobs/job_ids.ts";
import { durationOption, integerOption, numberOption, requireKnownOptions } from "../options.ts";
import { RowMover, type RowTarget } from "./row_mover.ts";
import { DEFAULT_OUTBOX_TABLE } from "./outbox_schema.ts";
import { OutboxTable, STRAY_AGE_MS } from "./outbox_table.ts";
import { RelayLoop } from "./relay_loop.ts";
import type { InvalidOutboxRow, RelayOptions } from "./relay_types.ts";
import { printWarning } from "../system_stderr.ts";

const OPTION_NAMES: readonly (keyof RelayOptions)[] = [
  "queues",
  "dialect",
  "query",
  "table",
  "pollMs",
  "batchSize",
  "uniqueForMs",
  "onError",
];
const MAX_BATCH_SIZE = 1_000;
/** With a shorter lifetime of ids, even two relays that work normally could cause duplicates. */
const MIN_UNIQUE_FOR_MS = 60_000;

/**
 * Moves rows from a table of the application's database to queues, so that a job exists exactly if
 * the transaction that inserted its row has committed. Use `client.relay` to start it. Any number of
 * relays can share a table.
 */
export class Relay {
  /** Each queue has its own loop, so that an unavailable queue does not delay the others. */
  private readonly movers: readonly RelayLoop[];
  private readonly strayCheck: RelayLoop;
  private readonly calls: ApplicationCalls;
  private readonly onError: NonNullable<RelayOptions["onError"]>;

  /** @internal */
  constructor(clock: Clock, options: RelayOptions, earlyStops?: EarlyStops) {
    requireKnownOptions(options, OPTION_NAMES);
    const { query, dialect, pollMs = 500, batchSize = 100 } = options;
    const { uniqueForMs = DEFAULT_UNIQUE_FOR_MS, table: name = DEFAULT_OUTBOX_TABLE } = options;
    this.onError = options.onError ?? ((error) => printWarning(error.message));
    const queues = queuesOption(options.queues);
    if (typeof query !== "function") throw refusal("query", "it is not a function");
    if (typeof this.onError !== "function") throw refusal("onError", "it is not a function");
    if (integerOption("batchSize", batchSize, 1) > MAX_BATCH_SIZE) {
      throw refusal("batchSize", `it is more than ${MAX_BATCH_SIZE}`);
    }
    validDelayMs("option uniqueForMs", numberOption("uniqueForMs", uniqueForMs, MIN_UNIQUE_FOR_MS));
    const intervalMs = durationOption("pollMs", pollMs, 1);
    this.calls = new ApplicationCalls(clock, earlyStops);
    const ownQuery: typeof query = (...given) => this.calls.run(() => query(...given));
    const table = new OutboxTable(clock, ownQuery, dialect, name);
    const report = (error: Error, row: InvalidOutboxRow | null) => this.report(error, row);
    this.movers = queues.map((queue) => {
      const mover = new RowMover(clock, table, queue, { batchSize, uniqueForMs, report });
      const onFailure = (thrown: unknown) => this.onFailure(queue.name, asError(thrown));
      return new RelayLoop(clock, intervalMs, () => mover.moveBatch(), onFailure);
    });
    const names = queues.map(({ name }) => name);
    this.strayCheck = new RelayLoop(clock, STRAY_AGE_MS, async () => {
      const strays = await table.strayQueues(names).catch(
        ignoreBecause("the loops of the queues report it", []),
      );
      if (strays.length > 0) report(strayError(table.name, strays), null);
      return false;
    }, () => {});
  }

  /** Makes the relay read the table now. Call it after a commit to avoid the wait for `pollMs`. */
  wake(): void {
    for (const mover of this.movers) mover.wake();
  }

  /**
   * Resolves when every row of the relay's queues that was committed before this call has become a
   * job or is marked as invalid. Rejects if an attempt fails, although the relay keeps trying.
   */
  async flush(): Promise<void> {
    await Promise.all(this.movers.map((mover) => mover.run()));
  }

  /**
   * Finishes the current batches and stops. Call it before you close the client or the database. If
   * the relay's own `query` awaits it, it resolves early, because the batch waits for that query.
   */
  async stop(): Promise<void> {
    const ends = [...this.movers, this.strayCheck].map((loop) => loop.stop());
    await this.calls.awaitStop(Promise.all(ends));
  }

  /** Stops the relay if its client was closed, because no retry could succeed. */
  private onFailure(queue: string, cause: Error): void {
    const isClosed = isCausedByClosedClient(cause);
    if (isClosed) void this.stop();
    const code = cause instanceof TrilogError ? cause.code : "internal";
    const consequence = isClosed ? "has stopped" : "will try again";
    const message =
      `Cannot relay rows to queue ${queue}: ${cause.message}. The relay ${consequence}`;
    this.report(new TrilogError(code, message, { cause }), null);
  }

  /** Calls `onError`, whose own failure must not end a loop. */
  private report(error: Error, row: InvalidOutboxRow | null): void {
    Promise.resolve().then(() => this.onError(error, row)).catch((thrown) => {
      printWarning(`${error.message}. The relay's onError failed too: ${asError(thrown).message}`);
    });
  }
}

function queuesOption(given: RelayOptions["queues"]): readonly RowTarget[] {
  const isValid = Array.isArray(given) && given.length > 0 &&
    given.every((queue) => typeof queue?.addRows === "function");
  if (!isValid) {
    throw refusal("queues", "it must list at least one result of client.queue or client.event");
  }
  return given as readonly RowTarget[];
}

function strayError(table: string, queues: readonly string[]): TrilogError {
  const names = queues.map((name) => visible(name.slice(0, 249))).join(", ");
  const reason = `the relay's option queues lacks ${names}. Add the queue to that option, or ` +
    "correct the column queue of those rows";
  return new TrilogError("invalid_argument", `Cannot relay some rows of table ${table}: ${reason}`);
}

function refusal(option: string, reason: string): TrilogError {
  return new TrilogError("invalid_argument", `Cannot use option ${option}: ${reason}`);
}
