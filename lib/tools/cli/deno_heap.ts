/**
 * Keeps the memory of a server at rest small. Young objects have twice 8 MiB (`deno_options.txt`), which
 * a busy broker needs. The garbage of heartbeats would fill these in a minute, and so keep all of it
 * resident. Collected early, it stays on the first pages, and V8 gives the others back.
 */

import type { Clock, Timer } from "../../base/clock.ts";
import { every } from "../../base/periodic.ts";

/** One collection takes under a millisecond; a busy server makes dozens in this time anyway. */
const COLLECT_EVERY_MS = 2_000;

/** There only under `--expose-gc`: a run from the sources has V8's small default, and needs none. */
type Collect = (options: { readonly type: "minor" }) => void;

export function collectYoungGarbage(clock: Clock): Timer | null {
  const { gc: collect } = globalThis as { gc?: Collect };
  if (collect === undefined) return null;
  return every(clock, COLLECT_EVERY_MS, () => collect({ type: "minor" }));
}
