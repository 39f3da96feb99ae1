/** This module holds the state that the servers of the specification share. */

import type { SpecEntry } from "./trace.ts";

/** The error for a step that the specification does not allow. */
export class NotAllowed extends Error {}

export function requireAllowed(holds: boolean, message: string): asserts holds {
  if (!holds) throw new NotAllowed(message);
}

/**
 * The shared state, which consists of the sent messages, the votes, the leaders and the committed
 * log.
 */
export class World {
  readonly sent = new Set<string>();
  /** The candidate that each server voted for, by `server/term`. */
  readonly votes = new Map<string, string>();
  readonly leaders = new Map<number, string>();
  /** The longest log that any leader has committed. */
  readonly committed: SpecEntry[] = [];
  /** The number of times that each action was taken. */
  readonly actions = new Map<string, number>();

  constructor(readonly servers: readonly string[]) {}

  countAction(action: string): void {
    this.actions.set(action, (this.actions.get(action) ?? 0) + 1);
  }

  isQuorum(servers: Iterable<string>): boolean {
    return new Set(servers).size * 2 > this.servers.length;
  }
}
