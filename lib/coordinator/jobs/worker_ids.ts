/** PURE. This module derives a worker's key from its id, and the form that inspecting users see. */

const SHOWN_CHARACTERS = 6;

/**
 * Clients choose the ids, and permissions are checked for one group, so an id must not reach the
 * worker of another group.
 */
export function workerKeyOf(group: string, id: string): string {
  return `${group} ${id}`;
}

/** A request with a worker's whole id can release that worker's jobs. */
export function abbreviatedWorkerId(id: string): string {
  return `${id.slice(0, Math.min(SHOWN_CHARACTERS, id.length >> 1))}...`;
}
