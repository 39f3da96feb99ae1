/** This module warns about the workers that a development server's reload has left running. */

import { isCallerReloadable } from "../system_reloading.ts";
import { printWarning } from "../system_stderr.ts";
import type { WorkAccess, WorkOptions } from "./work_options.ts";

/** A reload can evaluate the library again, so all its copies share one set under this key. */
const WORKERS = Symbol.for("trilog.reloadableWorkers");
/** A worker that starts this soon after another does not follow an edit. */
const MIN_EDIT_MS = 250;

interface ReloadableWorker {
  readonly identity: string;
  readonly handler: unknown;
  readonly isStopped: () => boolean;
  /** When the worker became ready, or until then when it started. */
  sinceMs: number;
  isReported: boolean;
}

/**
 * Registers a starting worker, and returns the function to call when it is ready. A program thus has
 * until then to stop the worker that the new one replaces.
 */
export function watchForLeftovers(
  access: WorkAccess,
  topics: readonly string[],
  { group, name = access.name }: WorkOptions,
  handler: unknown,
  isStopped: () => boolean,
): (() => void) | undefined {
  if (!isCallerReloadable()) return undefined;
  const workers = (globalThis as { [WORKERS]?: Set<ReloadableWorker> })[WORKERS] ??= new Set();
  for (const other of workers) if (other.isStopped()) workers.delete(other);
  const identity = JSON.stringify([access.managers.bootstrap, topics, group, name]);
  const earlier = [...workers].filter((other) => other.identity === identity);
  const nowMs = access.clock.monotonicMs();
  const followsEdit = earlier.every(({ sinceMs }) => nowMs - sinceMs >= MIN_EDIT_MS);
  const worker = { identity, handler, isStopped, sinceMs: nowMs, isReported: false };
  workers.add(worker);
  return () => {
    worker.sinceMs = access.clock.monotonicMs();
    const oldest = earlier.find((other) => other.handler !== handler && !other.isStopped());
    if (followsEdit && oldest !== undefined && !oldest.isReported) {
      oldest.isReported = true;
      (access.warn ?? printWarning)(
        `An earlier worker of ${group} still runs in this development server, so jobs may run old ` +
          "code. Restart the server, and stop each worker when its module is reloaded, or run it " +
          "in a process of its own. If you want several workers, give each its own name",
      );
    }
  };
}
