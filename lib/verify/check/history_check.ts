/**
 * This module checks whether a history (a record of clients' requests and responses) is
 * linearizable, without blocking the event loop.
 */

import { systemClock } from "../../base/time/system_clock.ts";
import type { Operation } from "./history.ts";
import { checkInSlices, type CheckOptions, type CheckReport } from "./linearizability.ts";
import type { ModelName } from "./models/models.ts";

/**
 * Checks a history and yields to the event loop after each slice of work, so that Ctrl-C can end a
 * long search.
 */
export async function checkHistoryAsync(
  operations: readonly Operation[],
  model: ModelName,
  options: CheckOptions,
): Promise<CheckReport> {
  const slices = checkInSlices(operations, model, options);
  for (;;) {
    const { done, value } = slices.next();
    if (done) return value;
    await new Promise<void>((resolve) => systemClock.nextTurn(resolve));
  }
}
