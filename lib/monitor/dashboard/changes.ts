/**
 * PURE. This module computes the changes between two states of the dashboard. A state is a table of
 * small JSON values.
 */

import type { Json, JsonFields } from "../../gateways/http/message.ts";

/** The values that the dashboard shows, by keys such as `broker/b1` or `partition/logs/0`. */
export type DashboardState = ReadonlyMap<string, Json>;

export interface Changes {
  /** The values that are new or have changed. */
  readonly set: JsonFields;
  /** The keys that were removed. */
  readonly gone: readonly string[];
}

export class ChangeTracker {
  /** The JSON text of each key's last value. */
  private previousTexts = new Map<string, string>();

  /** Returns the changes since the last call, or null if there are none. */
  diff(state: DashboardState): Changes | null {
    const set: Record<string, Json> = {};
    const next = new Map<string, string>();
    for (const [key, value] of state) {
      const text = JSON.stringify(value);
      next.set(key, text);
      if (this.previousTexts.get(key) !== text) set[key] = value;
    }
    const gone = [...this.previousTexts.keys()].filter((key) => !next.has(key));
    this.previousTexts = next;
    return Object.keys(set).length + gone.length === 0 ? null : { set, gone };
  }
}
