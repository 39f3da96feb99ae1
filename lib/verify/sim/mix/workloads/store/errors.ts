/** This module says which failures of the store the other parts of a run explain. */

import { isTemporary, type TrilogError } from "../../../../../base/errors.ts";
import { COORDINATOR_TOPIC, STORE_PARTITION } from "../../../../../protocol/mod.ts";
import type { History, Loss } from "../../history.ts";
import { isAccessError } from "../../operator/accounts.ts";
import type { MixWorld } from "../../world.ts";

/** The codes of a closed client and of full disks. */
const CODES: readonly string[] = ["cancelled", "storage_full"];

export function mayFailAnyCall(error: TrilogError, user: string, world: MixWorld): boolean {
  return isTemporary(error) || error.outcomeUnknown || CODES.includes(error.code) ||
    isAccessError(world, user, error.code);
}

/** Returns the loss that may have undone a write to the store, as `History.lossOf` does. */
export function lossOfKeys(
  history: History,
  times: readonly [number, number],
  seenMs?: number,
): Loss | null {
  return history.lossOf(COORDINATOR_TOPIC, STORE_PARTITION, times, seenMs);
}
