/** This module records the locks and the fenced writes that programs were granted, and checks them. */

import type { Lock } from "../../../queue/client/lock_types.ts";
import { BrokenInvariant } from "../oracle.ts";
import type { SimProcess } from "../process.ts";

interface Grant {
  readonly lock: Lock;
  readonly process: SimProcess;
  /** The virtual time at which the program received the lock. */
  readonly atMs: number;
}

/** An acknowledged write with a lock as its fence. */
interface FencedWrite {
  readonly lock: Lock;
  readonly revision: number;
}

export class LockLedger {
  readonly grants: Grant[] = [];
  readonly writes: FencedWrite[] = [];
  /** The number of writes that the store refused because of their fences. */
  refusedWrites = 0;
  observations = 0;
  /** The highest revision that a program has received, as a token or for a write. */
  highestRevision = 0;
  /**
   * Whether the signals of two holders must not overlap. That needs clocks within their bounds, and a
   * store that has lost no acknowledged write.
   */
  areSignalsExclusive = true;
  /** The first violation, or the first error that no fault explains. */
  failure: unknown = null;

  /** Records a fenced write. `floor` was the {@link highestRevision} when it was sent. */
  recordWrite(lock: Lock, revision: number, floor: number): void {
    if (revision <= floor) this.fail(`a write got revision ${revision} after ${floor} was used`);
    this.highestRevision = Math.max(this.highestRevision, revision);
    this.writes.push({ lock, revision });
  }

  /** Records a lock that a program requested at the virtual time `requestedAtMs`. */
  recordGrant(lock: Lock, process: SimProcess, requestedAtMs: number): void {
    for (const { lock: other, process: owner, atMs } of this.grants) {
      const pair = () =>
        `${owner.name} with token ${other.token} and ${process.name} with ${lock.token}`;
      if (other.token === lock.token) this.fail(`a token was repeated: ${pair()}`);
      if (other.token > lock.token && atMs < requestedAtMs) {
        this.fail(`tokens decreased: ${pair()}`);
      }
      const mustExclude = this.areSignalsExclusive && other.name === lock.name && owner.alive;
      if (mustExclude && !other.signal.aborted && !lock.signal.aborted) {
        this.fail(`${pair()} both believe that they hold ${lock.name}`);
      }
    }
    this.highestRevision = Math.max(this.highestRevision, lock.token);
    this.grants.push({ lock, process, atMs: process.scheduler.nowMs });
  }

  /**
   * Checks that no holder wrote after the lock had passed to another one. Tokens and writes are
   * revisions of the same store, so they are totally ordered, also across a recovery.
   */
  audit(): void {
    for (const { lock: { name, token }, revision } of this.writes) {
      const successor = this.grants.find(({ lock }) =>
        lock.name === name && lock.token > token && lock.token < revision
      );
      if (successor === undefined && revision > token) continue;
      this.fail(
        `token ${token} of ${name} made a fenced write at revision ${revision}` +
          (successor === undefined ? "" : `, after token ${successor.lock.token} was granted`),
      );
    }
  }

  fail(text: string): void {
    this.failure ??= new BrokenInvariant(`locks: ${text}`);
  }
}
