/** This module simulates a program that competes for locks, and makes fenced writes under them. */

import type { LockOptions } from "../../../../../client/store/lock_types.ts";
import type { Call } from "../../history.ts";
import type { Session } from "../../session.ts";
import type { MixWorld } from "../../world.ts";
import { mayFailAnyCall } from "../store/errors.ts";
import { HttpLock } from "./http_lock.ts";
import type { HeldLock, LockLedger } from "./ledger.ts";

const MAX_WORK_MS = 400;
/** The number of its latest locks whose tokens a program tries again after a restart. */
const REMEMBERED_LOCKS = 4;

export interface LockSettings {
  /** The front end of each program. */
  readonly holders: readonly ("library" | "http")[];
  readonly names: readonly string[];
  readonly ttlMs: number;
}

export class Holder {
  /** The locks that it must still get after the faults have healed. */
  readonly wanted = new Set<string>();
  /** Whether it holds a lock or waits for one. */
  isBusy = false;
  private readonly locks: HeldLock[] = [];

  constructor(
    private readonly world: MixWorld,
    private readonly ledger: LockLedger,
    private readonly settings: LockSettings,
    private readonly via: LockSettings["holders"][number],
  ) {}

  /** A program that stops closes its client without releasing its lock. */
  launch(session: Session): { stop(): Promise<void> } {
    const stopping = new AbortController();
    this.world.judge.watch(this.run(session, stopping.signal));
    const stop = () => {
      stopping.abort();
      session.client.close();
      return session.sleep(MAX_WORK_MS);
    };
    return { stop };
  }

  private async run(session: Session, stopping: AbortSignal): Promise<void> {
    const { world, wanted } = this;
    const { random } = session;
    // These writes stand for requests of the previous process that were delayed on their way.
    await Promise.all(this.locks.slice(-REMEMBERED_LOCKS).map((lock) => this.write(session, lock)));
    while (!stopping.aborted) {
      const isProbe = world.isHealed;
      const names = isProbe ? [...wanted] : this.settings.names;
      this.isBusy = names.length > 0;
      if (this.isBusy) {
        const name = random.pick(names);
        if (await this.holdOnce(session, name, stopping) && isProbe) wanted.delete(name);
      }
      await session.sleep(random.between(10, MAX_WORK_MS));
    }
  }

  /** Takes a lock and works under it. Returns whether a fenced write was acknowledged. */
  private async holdOnce(session: Session, name: string, stopping: AbortSignal): Promise<boolean> {
    const { world, via, settings: { ttlMs } } = this;
    const { client, clock, random } = session;
    const needs = [["produce", `kv:locks/${name}`]] as const;
    const call = await session.call<HeldLock & { release(): Promise<boolean> }>(
      { kind: "lock", subject: name, via, needs },
      () =>
        via === "http"
          ? new HttpLock(session, name, ttlMs).acquire()
          : client.lock(name, this.lockOptions(session)),
    );
    const lock = call.value;
    // Closing the client ends a wait for a lock with `unavailable`, which is then not retryable.
    const closed = stopping.aborted ? ["unavailable"] : [];
    this.requireKnownError(call, ["lock_taken", "revision_differs", ...closed]);
    if (lock === undefined) return false;
    this.ledger.recordGrant(lock, session.process, call.startMs);
    this.locks.push(lock);
    world.operations.add("locks");
    // A careless holder ignores its signal, so that only the fence stops it.
    const isCareless = random.chance(0.5);
    const endMs = clock.monotonicMs() + random.pick([0, 0, 1, 2]) * ttlMs;
    const goesOn = () => !world.isHealed && clock.monotonicMs() < endMs;
    let hasWritten = false;
    do {
      hasWritten = await this.write(session, lock) || hasWritten;
      await session.sleep(random.between(10, Math.min(MAX_WORK_MS, ttlMs / 6)));
      if (lock instanceof HttpLock) await lock.renewIfDue();
    } while (goesOn() && (isCareless || !lock.signal.aborted));
    if (isCareless) await this.write(session, lock);
    await lock.release();
    if (isCareless) await this.write(session, lock);
    return hasWritten;
  }

  private lockOptions({ clock, random }: Session): LockOptions {
    const { ttlMs } = this.settings;
    // All programs may use the same value, which must not make one of them adopt another's lock.
    const options = { ttlMs, value: random.pick([undefined, "host"]) };
    if (this.world.isHealed) return options;
    const cancellation = new AbortController();
    if (random.chance(0.2)) clock.after(random.pick([1, 5, ttlMs]), () => cancellation.abort());
    return {
      ...options,
      waitMs: random.pick([0, ttlMs, Infinity, Infinity]),
      holdMs: random.chance(0.1) ? random.below(2 * ttlMs) : 0,
      signal: cancellation.signal,
    };
  }

  private async write(session: Session, lock: HeldLock): Promise<boolean> {
    const { world: { operations }, ledger, via } = this;
    const [key, floor] = [`data/${lock.name}`, ledger.highestRevision];
    const fields = { json: lock.token, fence_key: lock.key, fence_revision: lock.token };
    const call = await session.call<{ revision: number }>(
      { kind: "fenced_write", subject: key, via, needs: [["produce", `kv:${key}`]] },
      () =>
        via === "http"
          ? session.http(`PUT /kv/${key}`, fields)
          : session.client.kv.set(key, lock.token, { fence: lock }),
    );
    this.requireKnownError(call, ["fenced"]);
    if (call.error?.code === "fenced") operations.add("fenced");
    if (call.value === undefined) return false;
    ledger.recordWrite(lock, call.value.revision, floor);
    operations.add("acknowledged");
    return true;
  }

  private requireKnownError({ error, kind, user }: Call, codes: readonly string[]): void {
    this.world.judge.require(
      error === undefined || mayFailAnyCall(error, user, this.world) || codes.includes(error.code),
      "A call fails only for a documented reason",
      () => `${kind} failed with ${error!.code}: ${error!.message}`,
    );
  }
}
