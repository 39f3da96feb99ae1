/**
 * MACHINE. This module stores samples of the cluster's state from the last day, for display to
 * operators. At most a few samples per minute are written. They are replicated so that they outlive
 * any one manager, and nothing else depends on them.
 */

import * as t from "../../base/encoding/codec.ts";
import { HISTORY_LEVEL } from "../../base/stored_levels.ts";
import { OUTAGES_LEVEL } from "../../base/levels.ts";
import { limits } from "../../base/limits.ts";
import { leaderChange } from "./command.ts";

/**
 * Stores one sample from the leader of the managers. `seen` is the encoded sample. The command does
 * not change the metadata version.
 */
export const recordHistorySample = leaderChange({
  name: "cluster.moment",
  since: HISTORY_LEVEL,
  fields: t.record({ seen: t.text }),
  apply({ history }, { seen }, { timeMs }) {
    if (history.majorityMs !== null) history.confirmMajority(timeMs);
    if (seen.length <= limits.momentCharacters) history.add({ timeMs, seen });
  },
});

/** The leader commits this command every few seconds, so that a long pause shows an outage. */
export const confirmMajority = leaderChange({
  name: "cluster.confirm_majority",
  since: OUTAGES_LEVEL,
  fields: t.record({}),
  apply: ({ history }, _, { timeMs }) => history.confirmMajority(timeMs),
});
