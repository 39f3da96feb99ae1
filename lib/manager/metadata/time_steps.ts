/** MACHINE. This module keeps a time step (`base/time/time_step.ts`) from aging the ids of requests. */

import * as t from "../../base/encoding/codec.ts";
import { BACKDATED_STATE_LEVEL } from "../../base/stored_levels.ts";
import { change } from "./command.ts";

/** The command does not change the metadata version. */
export const applyTimeStep = change({
  name: "cluster.time_step",
  since: BACKDATED_STATE_LEVEL,
  fields: t.record({ fromMs: t.whole, stepMs: t.whole }),
  apply({ requests, history }, { fromMs, stepMs }, { timeMs }) {
    requests.postpone(fromMs, stepMs);
    // A corrected clock is no outage.
    if (history.majorityMs === null) return;
    history.majorityMs = Math.min(timeMs, history.majorityMs + stepMs);
  },
});
