/** This module keeps an audit from passing because its own read has failed. */

import type { TrilogError } from "../../../base/errors.ts";
import type { Call } from "./history.ts";
import type { MixWorld } from "./world.ts";

const RETRY_DELAY_MS = 200;

/**
 * Repeats a read while its failure is temporary, which the audit's deadline bounds. Any other error
 * fails the run, unless `isExplained` accepts it as the cluster's answer.
 */
export async function finalRead<Value>(
  world: Pick<MixWorld, "judge" | "sleep">,
  read: () => Promise<Call<Value>>,
  isExplained: (error: TrilogError) => boolean = () => false,
): Promise<Call<Value>> {
  for (;; await world.sleep(RETRY_DELAY_MS)) {
    const call = await read();
    const { kind, subject, error } = call;
    if (error === undefined || isExplained(error)) return call;
    if (error.retryable || error.outcomeUnknown) continue;
    world.judge.fail(
      "The final state can be read",
      `${kind} of ${subject} failed with ${error.code}: ${error.message}`,
    );
    return call;
  }
}
