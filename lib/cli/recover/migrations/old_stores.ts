/** `trilog recover` runs before a leader could raise the level of a store from an old release. */

import { type HasFeatureLevel, levelOf } from "../../../base/levels.ts";
import { CONDITIONAL_WRITES_LEVEL } from "../../../base/stored_levels.ts";

/** Returns whether a store's feature level has the `skip` command, and with it fencing tokens. */
export function hasSkip(membership: HasFeatureLevel): boolean {
  return levelOf(membership) >= CONDITIONAL_WRITES_LEVEL;
}
