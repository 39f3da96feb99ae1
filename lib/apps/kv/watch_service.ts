/**
 * This module serves watch requests by long polling. A call waits until there are changes or it
 * times out. Every change in a response is committed, so a lagging node responds later but never
 * incorrectly.
 */

import { binary, record, whole } from "../../base/encoding/codec.ts";
import type { Clock } from "../../base/time/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import type { Packable } from "../../base/encoding/msgpack.ts";
import { TurnBudget } from "../../base/load/turn_budget.ts";
import type { Replica } from "../../consensus/multiraft/replica.ts";
import { estimatedBytesOf } from "../../consensus/node/query_runner.ts";
import { timeoutCodec } from "../../consensus/node/protocol.ts";
import { WATCH_METHOD } from "../../protocol/store_format.ts";
import { kvApp } from "./application.ts";
import { keyOf } from "./stored_bytes.ts";
import type { KvMachine } from "./machine.ts";

export { WATCH_METHOD };

/** A request for the changes after the revision `after` to keys that start with `prefix`. */
export const watchCodec = record({ prefix: binary, after: whole, deadlineMs: timeoutCodec });

/** The maximum number of calls that may wait at once. Further calls are refused. */
const MAX_WAITING_CALLS = 16_384;

export interface WatchServiceOptions {
  readonly clock: Clock;
  readonly machine: Pick<
    KvMachine,
    "query" | "isNearEviction" | "hasChanges" | "skipEvicted" | "revision"
  >;
  /** Returns null if the node has not joined a cluster yet. */
  readonly replica: () => Pick<Replica, "onApplied" | "raft"> | null;
}

export class WatchService {
  /** The wake-up function of each waiting call. */
  private readonly held = new Set<() => void>();
  private stopped = false;
  private readonly budget: TurnBudget;

  constructor(private readonly options: WatchServiceOptions) {
    this.budget = new TurnBudget(options.clock);
  }

  /**
   * Serves {@link WATCH_METHOD} with the state machine's response. While the call waits, this node
   * skips changes to other keys without responding, so the caller's revision gets older. Before the
   * changes after that revision are evicted, the caller therefore receives an empty response with a
   * newer revision. `signal` aborts when the caller stops waiting. With `exact`, the caller needs
   * only the changes to the key that equals the prefix.
   */
  serve(params: Packable, signal: AbortSignal, exact = false): Promise<Packable> {
    const { prefix, after, deadlineMs } = watchCodec.decode(params, "watch");
    if (prefix.length > limits.keyBytes) {
      const reason = "the prefix is longer than the longest possible key";
      throw new TrilogError("key_too_large", `Cannot watch: ${reason}`);
    }
    // The prefix is copied, because a view would keep the whole network buffer in memory.
    return this.hold(prefix.slice(), exact, after, deadlineMs, signal);
  }

  private async hold(
    prefix: Uint8Array,
    exact: boolean,
    after: number,
    deadlineMs: number,
    signal: AbortSignal,
  ): Promise<Packable> {
    const { clock, machine } = this.options;
    const endMs = clock.monotonicMs() + deadlineMs;
    const key = keyOf(prefix);
    const matches = (other: string) => exact ? other === key : other.startsWith(key);
    let position = after;
    // Thousands of calls may be waiting, so an applied entry wakes only the calls that the entry
    // affects.
    const shouldWake = () => {
      if (machine.hasChanges(key, position) || machine.isNearEviction(after)) return true;
      position = Math.max(position, machine.revision);
      return false;
    };
    while (true) {
      if (this.budget.isExhausted) await this.budget.waitForCapacity();
      signal.throwIfAborted();
      const startMs = clock.monotonicMs();
      position = machine.skipEvicted(matches, position);
      const query = kvApp.encodeQuery({ op: "changes", prefix, after: position });
      const bytes = machine.query(query);
      this.budget.charge(estimatedBytesOf(bytes), clock.monotonicMs() - startMs);
      const response = kvApp.decodeResponse(bytes);
      if (response.kind !== "changes" || response.changes.length > 0) return bytes;
      if (clock.monotonicMs() >= endMs || machine.isNearEviction(after)) return bytes;
      position = response.upTo;
      await this.waitForChange(shouldWake, endMs, signal);
    }
  }

  /** Ends all waiting calls, so that their callers resume at another node. */
  stop(): void {
    this.stopped = true;
    for (const wake of this.held) wake();
  }

  /**
   * Resolves when an entry has been applied and `shouldWake` is true, at `endMs`, when the caller
   * disconnects, or when this node stops.
   */
  private waitForChange(
    shouldWake: () => boolean,
    endMs: number,
    signal: AbortSignal,
  ): Promise<void> {
    const replica = this.requireReplica();
    if (this.held.size >= MAX_WAITING_CALLS) {
      throw new TrilogError("overloaded", "Cannot watch keys: this node has too many watchers");
    }
    return new Promise((resolve) => {
      const done = () => {
        this.held.delete(done);
        signal.removeEventListener("abort", done);
        timer.cancel();
        stop();
        resolve();
      };
      const stop = replica.onApplied(() => {
        if (shouldWake()) done();
      });
      const timer = this.options.clock.after(endMs - this.options.clock.monotonicMs(), done);
      signal.addEventListener("abort", done);
      this.held.add(done);
    });
  }

  /**
   * Returns the replica. Throws if the replica has no leader, because this node may then miss
   * changes and the watcher should use another node.
   */
  private requireReplica(): Pick<Replica, "onApplied" | "raft"> {
    if (this.stopped) {
      throw new TrilogError("shutting_down", "Cannot watch keys: this node is shutting down");
    }
    const replica = this.options.replica();
    if (replica !== null && replica.raft.leader !== null) return replica;
    throw new TrilogError("unavailable", "Cannot watch keys: this node has no leader");
  }
}
