/**
 * This module tracks how much of a machine's history is confirmed, which means that a quorum has
 * computed the same checksum for it. A user's machine can go wrong on one member alone, through a new
 * release or a local failure. Only a confirmed state is therefore stored, so that a restart can heal.
 */

import type { Replica } from "../../consensus/multiraft/replica.ts";
import type { ReplayMark } from "../../consensus/storage/directory/replay_mark.ts";
import type { MachineAdapter } from "./adapter.ts";

export class Confirmation {
  /** The confirmed position. */
  private position: number;
  /** The state that awaits its confirmation, after the entry `index`. */
  private candidate: { readonly mark: ReplayMark; readonly index: number } | null = null;
  private readonly waiters = new Map<number, PromiseWithResolvers<void>>();

  /** The adapter's state counts as confirmed, because it is empty or comes from a checkpoint. */
  constructor(
    private readonly adapter: MachineAdapter,
    private readonly store: (mark: ReplayMark) => void,
  ) {
    this.position = adapter.position;
  }

  covers(position: number): boolean {
    const { expected, isReplaying } = this.adapter;
    return position <= this.position || (!isReplaying && position <= (expected?.position ?? 0));
  }

  /** Resolves when a position is confirmed, which may be never. */
  reached(position: number): Promise<void> {
    if (this.covers(position)) return Promise.resolve();
    if (!this.waiters.has(position)) this.waiters.set(position, Promise.withResolvers());
    return this.waiters.get(position)!.promise;
  }

  /** Collects the answers of the other members, and asks again. Call it periodically. */
  check(replica: Replica): void {
    const { adapter } = this;
    this.collect(replica);
    if (adapter.isReplaying || this.covers(adapter.position)) return;
    const { position } = adapter;
    this.candidate ??= {
      mark: { position, checksum: adapter.checksum() },
      index: replica.appliedIndex,
    };
    replica.divergence.requestChecksums();
    this.collect(replica);
  }

  private collect({ divergence }: Replica): void {
    const { candidate } = this;
    if (candidate !== null && divergence.confirmedUpTo(candidate.index) >= candidate.index) {
      this.candidate = null;
      this.position = candidate.mark.position;
      this.store(candidate.mark);
    }
    for (const [position, { resolve }] of this.waiters) {
      if (!this.covers(position)) continue;
      this.waiters.delete(position);
      resolve();
    }
  }
}
