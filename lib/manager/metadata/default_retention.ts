/**
 * MACHINE. This module defines the command that stores the retention time for new topics. The
 * managers' leader proposes the value of its own flag, so all servers apply and report the same
 * default even if their flags differ.
 */

import * as t from "../../base/encoding/codec.ts";
import { DEFAULT_RETENTION_LEVEL } from "../../base/stored_levels.ts";
import { leaderChange } from "./command.ts";

export const setDefaultRetention = leaderChange({
  name: "cluster.default_retention",
  since: DEFAULT_RETENTION_LEVEL,
  fields: t.record({ retentionMs: t.whole }),
  apply(state, { retentionMs }) {
    state.defaultRetentionMs = retentionMs;
  },
});
