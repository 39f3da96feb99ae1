/** PURE. This module abbreviates the ids of workers for users that may only inspect a group. */

const SHOWN_CHARACTERS = 6;

/** A request with a worker's whole id can release that worker's jobs. */
export function abbreviatedWorkerId(id: string): string {
  return `${id.slice(0, Math.min(SHOWN_CHARACTERS, id.length >> 1))}...`;
}
