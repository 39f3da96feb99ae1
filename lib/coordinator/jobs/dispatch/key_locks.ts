/**
 * PURE. This module holds the key locks of an ordered group in one partition. A job holds the lock
 * of its key until it is finished or dead. The other jobs with that key are blocked, and get the
 * lock in the order in which they asked for it. For a blocked job, this module keeps only the
 * offset in memory, and not the message.
 */

import { hexOf } from "../../../base/encoding/bytes.ts";
import { assert } from "../../../base/assert.ts";

interface KeyLock {
  readonly name: string;
  /** The number of holders. It exceeds 1 only if jobs were running when the group became ordered. */
  holders: number;
  lastHolder: number;
  blocked: number[];
  /** The index of the first entry of `blocked` that has not had its turn. */
  at: number;
  /** The length of `blocked` at which it is next searched for finished jobs. */
  pruneAt: number;
}

const MIN_PRUNED_LENGTH = 256;

export class KeyLocks {
  private readonly locks = new Map<string, KeyLock>();
  /** The lock of each holder, or null if the job has no key. */
  private readonly holders = new Map<number, KeyLock | null>();
  /** The waiters of each lock that have run before, in the order of their turns. No set is empty. */
  private readonly returning = new Map<KeyLock, Set<number>>();

  holds(offset: number): boolean {
    return this.holders.has(offset);
  }

  /** Returns the job that got the lock of a hexadecimal key last, or null if the lock is free. */
  holderOf(name: string): number | null {
    return this.locks.get(name)?.lastHolder ?? null;
  }

  /** Gives a job its lock if that is free, and otherwise queues the job. Returns whether it holds it. */
  acquire(offset: number, key: Uint8Array | null): boolean {
    const lock = this.lockOf(key);
    const isFree = lock === null || lock.holders === 0;
    if (isFree) this.hold(offset, lock);
    else lock.blocked.push(offset);
    return isFree;
  }

  /**
   * Removes the finished jobs from the waiters of a key if their number has doubled, and returns
   * them. In a debounced group, any number of them can collect behind one holder.
   */
  prune(key: Uint8Array, isFinished: (offset: number) => boolean): readonly number[] {
    const lock = this.locks.get(hexOf(key));
    if (lock === undefined || lock.blocked.length < lock.pruneAt) return [];
    const { waiting = [], finished = [] } = Object.groupBy(
      lock.blocked.slice(lock.at),
      (offset) => isFinished(offset) ? "finished" : "waiting",
    );
    for (const offset of finished) this.forgetReturning(lock, offset);
    lock.blocked = waiting;
    lock.at = 0;
    lock.pruneAt = Math.max(MIN_PRUNED_LENGTH, 2 * waiting.length);
    return finished;
  }

  /** Like {@link acquire}, for a job that has run before. See {@link preferReturning}. */
  acquireAgain(offset: number, key: Uint8Array | null): boolean {
    if (this.acquire(offset, key)) return true;
    this.returning.getOrInsertComputed(this.lockOf(key)!, () => new Set()).add(offset);
    return false;
  }

  /**
   * Takes each lock from a holder that has never run, if a blocked job that has run waits for it.
   * That holder gets the next turn. Returns the former and the new holders.
   */
  preferReturning(
    hasRun: (offset: number) => boolean,
    isBlocked: (offset: number) => boolean,
  ): { readonly former: number; readonly next: number }[] {
    const moves = [];
    for (const [lock, waiters] of this.returning) {
      const former = lock.lastHolder;
      if (lock.holders !== 1 || !this.holds(former) || hasRun(former)) continue;
      const next = waiters.values().find(isBlocked);
      if (next === undefined) {
        this.returning.delete(lock);
        continue;
      }
      this.forgetReturning(lock, next);
      lock.blocked.copyWithin(lock.at + 1, lock.at, lock.blocked.indexOf(next, lock.at));
      lock.blocked[lock.at] = former;
      this.holders.delete(former);
      lock.holders -= 1;
      this.hold(next, lock);
      moves.push({ former, next });
    }
    return moves;
  }

  get hasReturning(): boolean {
    return this.returning.size > 0;
  }

  /** Gives a job its lock if that is free, and otherwise does nothing. */
  acquireIfFree(offset: number, key: Uint8Array | null): void {
    const lock = this.lockOf(key);
    if (lock === null || lock.holders === 0) this.hold(offset, lock);
  }

  /** Makes a holder the next job to get its lock if that has other holders. Returns whether it has. */
  yieldIfShared(offset: number): boolean {
    const lock = this.holders.get(offset) ?? null;
    if (lock === null || lock.holders === 1) return false;
    this.holders.delete(offset);
    lock.holders -= 1;
    lock.blocked.splice(lock.at, 0, offset);
    return true;
  }

  /** Makes a running job a holder, even if its lock has one already. */
  acquireForRunning(offset: number, key: Uint8Array | null): void {
    this.hold(offset, this.lockOf(key));
  }

  /** Yields the jobs that have asked for the lock of a holder, in the order of their turns. */
  *waitersOf(offset: number): Generator<number, void, void> {
    const lock = this.holders.get(offset);
    if (lock?.holders !== 1) return;
    for (let at = lock.at; at < lock.blocked.length; at += 1) yield lock.blocked[at];
  }

  /**
   * Yields the first waiter of each lock, then the second of each, and so on. The locks with the
   * newest holders come first, because the others may be stuck. A lock's turns end at its first
   * waiter that is not before `endOffset`.
   */
  *waitersInTurn(endOffset: number): Generator<number, void, void> {
    let locks = [...this.holders.values()].reverse();
    for (let turn = 0; locks.length > 0; turn += 1) {
      locks = locks.filter((lock) => (lock?.blocked[lock.at + turn] ?? Infinity) < endOffset);
      for (const lock of locks) yield lock!.blocked[lock!.at + turn];
    }
  }

  holdersIn(from: number, to: number): number[] {
    const offsets = to - from < this.holders.size
      ? Array.from({ length: to - from }, (_, at) => from + at)
      : [...this.holders.keys()];
    return offsets.filter((offset) => offset >= from && offset < to && this.holders.has(offset));
  }

  /**
   * Releases the lock of a holder, and returns the job that holds it next, if there is one. Jobs
   * that are no longer blocked, for example because they were cancelled, lose their turn.
   */
  release(offset: number, isBlocked: (offset: number) => boolean): number | null {
    const lock = this.holders.get(offset) ?? null;
    this.holders.delete(offset);
    if (lock === null) return null;
    assert(lock.holders > 0, "the lock of a holder counts that holder");
    if ((lock.holders -= 1) > 0) return null;
    while (lock.at < lock.blocked.length) {
      const next = lock.blocked[lock.at++];
      this.forgetReturning(lock, next);
      if (!isBlocked(next)) continue;
      if (lock.at * 2 >= lock.blocked.length) {
        lock.blocked = lock.blocked.slice(lock.at);
        lock.at = 0;
      }
      this.hold(next, lock);
      return next;
    }
    this.locks.delete(lock.name);
    return null;
  }

  /** Returns the holders and the waiters of each key. The jobs without a key hold one each. */
  list(): { readonly holders: readonly number[]; readonly waiters: readonly number[] }[] {
    const byLock = Map.groupBy(this.holders.keys(), (offset) => this.holders.get(offset));
    const keyless = byLock.get(null) ?? [];
    return [
      ...keyless.map((offset) => ({ holders: [offset], waiters: [] })),
      ...this.locks.values().map((lock) => {
        const holders = byLock.get(lock) ?? [];
        assert(holders.length === lock.holders, "a lock counts its holders");
        return { holders, waiters: lock.blocked.slice(lock.at) };
      }),
    ];
  }

  private forgetReturning(lock: KeyLock, offset: number): void {
    const waiters = this.returning.get(lock);
    if (waiters?.delete(offset) && waiters.size === 0) this.returning.delete(lock);
  }

  private hold(offset: number, lock: KeyLock | null): void {
    this.holders.set(offset, lock);
    if (lock === null) return;
    lock.holders += 1;
    lock.lastHolder = offset;
  }

  private lockOf(key: Uint8Array | null): KeyLock | null {
    if (key === null) return null;
    const name = hexOf(key);
    let lock = this.locks.get(name);
    if (lock === undefined) {
      this.locks.set(
        name,
        lock = { name, holders: 0, lastHolder: 0, blocked: [], at: 0, pruneAt: MIN_PRUNED_LENGTH },
      );
    }
    return lock;
  }
}
