/**
 * MACHINE. This module defines the command that follows an unclean recovery of the managers
 * (`trilog recover`). The lost log entries may have used versions and counter values that clients
 * and brokers still hold, so the command skips far enough ahead that no version or value is issued
 * twice.
 */

import * as t from "../../base/encoding/codec.ts";
import { change } from "./command.ts";

/**
 * The number of metadata versions to skip, which exceeds the number of changes that can have been
 * lost.
 */
const SKIPPED_VERSIONS = 1_000_000_000;
/**
 * The number of values to skip in each counter, which exceeds the number of topics, producers or
 * generations that can have been lost.
 */
const SKIPPED_NUMBERS = 1_000_000;

/** Returns whether the managers that have reached a metadata version were ever recovered. */
export function wasRecovered(version: number): boolean {
  return version >= SKIPPED_VERSIONS;
}

/** Advances the metadata version and every counter far beyond its current value. */
export const skipVersions = change({
  name: "cluster.leap",
  fields: t.extended(
    t.record({
      /** The counters that are advanced even if the recovered state has no value for them. */
      purposes: t.list(t.name),
    }),
    { fields: 0, added: [[]] },
  ),
  apply(state, { purposes }) {
    state.version += SKIPPED_VERSIONS;
    state.topicChanges.forgetThrough(state.version);
    state.touch(true);
    for (const purpose of new Set([...state.counters.keys(), ...purposes])) {
      state.counters.set(purpose, (state.counters.get(purpose) ?? 1) + SKIPPED_NUMBERS);
    }
  },
});
