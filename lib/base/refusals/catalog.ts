/** PURE. Every refusal of a state machine has a subcode, under which its wording is listed. */

import { COORDINATOR_REFUSALS } from "./coordinators.ts";
import { MANAGER_REFUSALS } from "./managers.ts";
import { PARTITION_REFUSALS } from "./partitions.ts";
import type { RefusalTable } from "./templates.ts";

export const REFUSALS = {
  ...MANAGER_REFUSALS,
  ...COORDINATOR_REFUSALS,
  ...PARTITION_REFUSALS,
  /** It stands for the error of a codec or a batch's checks, and keeps the code of that error. */
  invalid_entry: {
    code: "malformed",
    text: "Cannot apply the request: its log entry is not valid",
  },
} as const satisfies RefusalTable;

export type RefusalSubcode = keyof typeof REFUSALS;
