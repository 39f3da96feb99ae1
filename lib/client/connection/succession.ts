/**
 * This module decides whether a client may continue with the cluster that has replaced its own. That
 * is the case only if the new cluster was restored from a backup of the old one.
 */

import { type Clock, yieldToEventLoop } from "../../base/time/clock.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";

/** For this long, a verdict also applies to further calls that fail. */
const REUSE_MS = 1_000;

/** The error of a call or an object that belongs to the cluster which its client has left. */
export class ClusterRestoredError extends TrilogError {
  constructor() {
    const reason = "this client has switched to a cluster that was restored from a backup, where " +
      "an earlier job address or offset may name another job. If the call concerns an existing " +
      "job, find that job again by its id or with a search. If you were using a consumer, create " +
      "a new one. Otherwise, repeat the call";
    super("wrong_cluster", `Cannot continue with the earlier cluster: ${reason}`);
  }
}

/**
 * Returns the view of a client that stays with its present cluster. After a restore, each request of
 * that view fails with {@link ClusterRestoredError}. Other kinds of access are their own view.
 */
export function pinnedOf<Access extends object>(access: Access): Access {
  return (access as { readonly pinned?: Access }).pinned ?? access;
}

/** Runs an operation that relies on nothing from the earlier cluster, again after a restore. */
export function repeatedAfterRestore<T>(access: object, run: () => Promise<T>): Promise<T> {
  const pinned = pinnedOf(access);
  if (pinned === access) return run();
  return run().catch((thrown) => {
    if (!(thrown instanceof ClusterRestoredError) || pinnedOf(access) === pinned) throw thrown;
    return repeatedAfterRestore(access, run);
  });
}

export interface SuccessionOptions {
  readonly clock: Clock;
  readonly clusterId: () => string | null;
  /** Asks whichever cluster runs at the bootstrap addresses, as a restarted program would. */
  readonly readOrigin: () => Promise<{ clusterId: string; restoredFrom: string | null }>;
  readonly follow: (clusterId: string) => void;
}

type Verdict = "restored" | "foreign" | "undecided";

export class Succession {
  private verdict: Promise<Verdict> | null = null;
  private validUntilMs = -Infinity;

  constructor(private readonly options: SuccessionOptions) {}

  /** Follows a restored cluster if there is one, and returns the error for the call that has failed. */
  async errorFor(failure: TrilogError): Promise<TrilogError> {
    const { clock } = this.options;
    if (clock.monotonicMs() >= this.validUntilMs) {
      this.validUntilMs = Infinity;
      this.verdict = this.decide().then((verdict) => {
        if (verdict !== "restored") this.validUntilMs = clock.monotonicMs() + REUSE_MS;
        return verdict;
      });
    }
    const verdict = await this.verdict;
    if (verdict === "restored") return new ClusterRestoredError();
    if (verdict === "foreign" || failure.code !== "wrong_cluster") return failure;
    const reason =
      "another cluster runs at its addresses, which is still starting or awaits a restore. " +
      "Try again when that has finished";
    return new TrilogError("unavailable", `Cannot reach the cluster of this client: ${reason}`);
  }

  private async decide(): Promise<Verdict> {
    const { clock, clusterId, readOrigin, follow } = this.options;
    try {
      const origin = await readOrigin();
      if (origin.clusterId === clusterId()) return "undecided";
      if (origin.restoredFrom !== clusterId()) return "foreign";
      // In a turn of its own, no caller is between the lookup of a route and its request.
      await yieldToEventLoop(clock);
      follow(origin.clusterId);
      return "restored";
    } catch (thrown) {
      const { retryable, code } = toTrilogError(thrown);
      return retryable || code === "unavailable" ? "undecided" : "foreign";
    }
  }
}
