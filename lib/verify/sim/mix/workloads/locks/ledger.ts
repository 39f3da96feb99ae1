/** This module records the locks and the fenced writes that programs were granted, and checks them. */

import type { Lock } from "../../../../../client/store/lock_types.ts";
import type { SimProcess } from "../../../process.ts";
import type { ExcuseName } from "../../excuses.ts";
import type { Judge } from "../../judge.ts";

/** A lock of the library, or one that a program holds over HTTP. */
export type HeldLock = Pick<Lock, "name" | "key" | "token"> & {
  readonly signal: Pick<AbortSignal, "aborted">;
};

interface Grant {
  readonly lock: HeldLock;
  readonly process: SimProcess;
  readonly requestedAtMs: number;
  /** The virtual time at which the program received the lock. */
  readonly atMs: number;
}

/** An acknowledged write with a lock as its fence. */
interface FencedWrite {
  readonly lock: HeldLock;
  readonly revision: number;
}

/** The reasons why a promise about locks may not hold now. */
export interface LockExcuses {
  /** `sinceMs` is the time at which the earlier holder requested its lock. */
  forOverlap(sinceMs: number): ExcuseName | null;
}

const NO_EXCUSES: LockExcuses = { forOverlap: () => null };

export class LockLedger {
  readonly grants: Grant[] = [];
  readonly writes: FencedWrite[] = [];
  /** The highest revision that a program has received, as a token or for a write. */
  highestRevision = 0;

  constructor(private readonly judge: Judge, private readonly excuses = NO_EXCUSES) {}

  /** Records a fenced write. `floor` was the {@link highestRevision} when it was sent. */
  recordWrite(lock: HeldLock, revision: number, floor: number): void {
    if (revision <= floor) this.misordered(`a write got revision ${revision} after ${floor}`);
    this.highestRevision = Math.max(this.highestRevision, revision);
    this.writes.push({ lock, revision });
  }

  recordGrant(lock: HeldLock, process: SimProcess, requestedAtMs: number): void {
    for (const earlier of this.grants) {
      const { lock: other, process: owner, atMs } = earlier;
      const pair = () =>
        `${owner.name} got token ${other.token} and then ${process.name} got ${lock.token}`;
      if (other.token === lock.token || (other.token > lock.token && atMs < requestedAtMs)) {
        this.misordered(pair());
      }
      if (other.name !== lock.name || !owner.alive) continue;
      if (other.signal.aborted || lock.signal.aborted) continue;
      this.judge.requireExcuse(
        this.excuses.forOverlap(earlier.requestedAtMs),
        "A holder's signal aborts before its lock passes to another holder",
        () => `${pair()}, and both believe that they hold ${lock.name}`,
      );
    }
    this.highestRevision = Math.max(this.highestRevision, lock.token);
    this.grants.push({ lock, process, requestedAtMs, atMs: process.scheduler.nowMs });
  }

  /** Records the token that an observer saw after `lastToken`. */
  recordObservation(token: number, lastToken: number): void {
    if (token < lastToken) this.misordered(`an observer saw token ${token} after ${lastToken}`);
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
      this.judge.require(
        successor === undefined && revision > token,
        "A fenced write takes effect only while its holder has the lock",
        () =>
          `token ${token} of ${name} made a write at revision ${revision}` +
          (successor === undefined ? "" : `, after token ${successor.lock.token} was granted`),
      );
    }
  }

  private misordered(evidence: string): void {
    this.judge.fail("Each token or revision is greater than all earlier ones", evidence);
  }
}
