/**
 * A follower forwards each command to the leader in attempts. An attempt needs a timeout, because
 * nothing else detects a dead connection. A fixed one would repeat large commands that are still on
 * their way over a slow link, and the copies would keep that link full. The timeout therefore follows
 * the leader's responses, and a failover does not wait for it.
 */

import type { Packable } from "../../base/encoding/msgpack.ts";
import { TrilogError } from "../../base/errors.ts";
import type { Clock } from "../../base/time/clock.ts";
import type { ReplicaId } from "../raft/types.ts";

const MIN_TIMEOUT_MS = 1_500;
/** The timeout is this many times the delay of the last response. */
const DELAYS_PER_TIMEOUT = 4;

export class Forwarding {
  private leader: ReplicaId | null = null;
  private timeoutMs = MIN_TIMEOUT_MS;
  /** The monotonic time at which `timeoutMs` was last derived from an attempt. */
  private measuredAtMs = -Infinity;
  /** The functions that reject the pending attempts, which all went to `leader`. */
  private readonly pending = new Set<(error: TrilogError) => void>();

  constructor(private readonly clock: Clock) {}

  /**
   * Rejects the attempts that went to another leader. Their calls are left to time out, because that
   * closes a dead connection before its server leads again.
   */
  readonly follow = (leader: ReplicaId): void => {
    if (leader === this.leader) return;
    this.leader = leader;
    this.timeoutMs = MIN_TIMEOUT_MS;
    for (const reject of this.pending) {
      const message = "Cannot determine the outcome of command: the leader has changed";
      reject(new TrilogError("outcome_unknown", message));
    }
    this.pending.clear();
  };

  /** Makes one attempt, which ends by the monotonic time `endMs`. */
  attempt(
    leader: ReplicaId,
    endMs: number,
    call: (timeoutMs: number) => Promise<Packable>,
  ): Promise<Packable> {
    this.follow(leader);
    const startMs = this.clock.monotonicMs();
    // The queues of an earlier burst have drained, and a dead connection must be noticed soon again.
    const isIdle = this.pending.size === 0 && startMs - this.measuredAtMs > this.timeoutMs;
    if (isIdle) this.timeoutMs = MIN_TIMEOUT_MS;
    const timeoutMs = Math.min(this.timeoutMs, endMs - startMs);
    return new Promise((resolve, reject) => {
      this.pending.add(reject);
      call(timeoutMs).then((response) => {
        const delayMs = this.clock.monotonicMs() - startMs;
        if (this.pending.delete(reject)) this.setTimeoutMs(DELAYS_PER_TIMEOUT * delayMs);
        resolve(response);
      }, (thrown) => {
        const hasExpired = thrown instanceof TrilogError && thrown.code === "deadline_exceeded";
        // Attempts that expire together double the timeout only once.
        if (this.pending.delete(reject) && hasExpired) {
          this.setTimeoutMs(Math.max(this.timeoutMs, 2 * timeoutMs));
        }
        reject(thrown);
      });
    });
  }

  private setTimeoutMs(timeoutMs: number): void {
    this.timeoutMs = Math.max(MIN_TIMEOUT_MS, Math.ceil(timeoutMs));
    this.measuredAtMs = this.clock.monotonicMs();
  }
}
