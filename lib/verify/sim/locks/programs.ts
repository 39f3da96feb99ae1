/** This module simulates the programs that compete for locks, and one that observes their holders. */

import { sleep, type Timer } from "../../../base/clock.ts";
import { isCausedByClosedClient, toTrilogError } from "../../../base/errors.ts";
import type { Prng } from "../../../base/prng.ts";
import type { Lock, LockOptions } from "../../../queue/client/lock_types.ts";
import { ClientProcess } from "../deployment/clients.ts";
import { type Deployment, numberedNames } from "../deployment/deployment.ts";
import type { HolderFault } from "./faults.ts";
import type { LockLedger } from "./ledger.ts";
import type { LockSimOptions } from "./options.ts";

const MAX_WORK_MS = 200;
/** The number of its latest locks whose tokens a program tries again after a restart. */
const REMEMBERED_LOCKS = 4;

/** All programs of a run. They must be restarted when a new cluster replaces the old one. */
export class Programs {
  readonly contenders: readonly Contender[];
  /** The running observer, or null while the programs are stopped. */
  observer: Observer | null = null;

  constructor(
    private readonly deployment: Deployment,
    private readonly options: LockSimOptions,
    private readonly ledger: LockLedger,
    private readonly random: Prng,
  ) {
    this.contenders = numberedNames("p", options.programs)
      .map((name) => new Contender(deployment, options, ledger, name, random.fork()));
  }

  start(): void {
    const { deployment, options, ledger } = this;
    for (const contender of this.contenders) contender.start();
    this.observer = new Observer(deployment, "observer", this.random.fork());
    this.observer.run(options.lockNames[0], ledger).catch((thrown) => ledger.failure ??= thrown);
  }

  kill(): void {
    for (const contender of this.contenders) contender.kill();
    this.observer?.process.kill();
    this.observer = null;
  }
}

/** A program and the successive processes that run it. */
class Contender {
  /** Whether all faults have healed. The program then takes each lock once more, and ends. */
  isHealed = false;
  isDone = false;
  private current: ClientProcess | null = null;
  private restart: Timer | null = null;
  private readonly locks: Lock[] = [];

  constructor(
    private readonly deployment: Deployment,
    private readonly options: LockSimOptions,
    private readonly ledger: LockLedger,
    readonly name: string,
    private readonly random: Prng,
  ) {}

  start(): void {
    const process = this.current = new ClientProcess(
      this.deployment,
      this.name,
      this.random.fork(),
    );
    this.run(process).catch((thrown) => this.ledger.failure ??= thrown);
  }

  /** Ends the program until {@link start} is called. */
  kill(): void {
    this.restart?.cancel();
    this.current?.process.kill();
    this.current = null;
  }

  /** Returns whether the program had a running process. */
  injectFault(how: HolderFault, forMs: number): boolean {
    const { current, deployment: { scheduler } } = this;
    if (current === null || current.process.paused) return false;
    if (how === "pause") {
      current.process.pause();
      scheduler.after(forMs, "holder resumes", () => current.process.resume());
      return true;
    }
    this.current = null;
    if (how === "kill") current.process.kill();
    else current.client.close();
    this.restart = scheduler.after(forMs / 4, "holder restarts", () => this.start());
    return true;
  }

  private async run(process: ClientProcess): Promise<void> {
    const { lockNames } = this.options;
    const remaining = new Set(lockNames);
    // These writes stand for requests of the previous process that were delayed on their way.
    await Promise.all(this.locks.slice(-REMEMBERED_LOCKS).map((lock) => this.write(process, lock)));
    while (this.current === process && remaining.size > 0) {
      const { isHealed } = this;
      const name = process.random.pick(isHealed ? [...remaining] : lockNames);
      try {
        if (await this.holdOnce(process, name) && isHealed) remaining.delete(name);
      } catch (thrown) {
        const { retryable, code } = toTrilogError(thrown);
        if (!retryable && code !== "lock_taken" && this.current === process) throw thrown;
      }
      await sleep(process.clock, process.random.between(10, MAX_WORK_MS));
    }
    if (this.current === process) this.isDone = true;
  }

  /** Takes a lock and works under it. Returns whether a fenced write was acknowledged. */
  private async holdOnce(process: ClientProcess, name: string): Promise<boolean> {
    const { client, clock, random } = process;
    const requestedAtMs = this.deployment.scheduler.nowMs;
    const lock = await client.lock(name, this.lockOptions(process));
    this.ledger.recordGrant(lock, process.process, requestedAtMs);
    this.locks.push(lock);
    // A careless holder ignores its signal, so that only the fence stops it.
    const isCareless = random.chance(0.5);
    const endMs = clock.monotonicMs() +
      (this.isHealed ? 0 : random.pick([0, 1, 2]) * this.options.ttlMs);
    let hasWritten = false;
    do {
      hasWritten = await this.write(process, lock) || hasWritten;
      await sleep(clock, random.between(10, MAX_WORK_MS));
    } while (clock.monotonicMs() < endMs && (isCareless || !lock.signal.aborted));
    if (isCareless) await this.write(process, lock);
    await lock.release();
    if (isCareless) await this.write(process, lock);
    return hasWritten;
  }

  private lockOptions({ clock, random }: ClientProcess): LockOptions {
    const { ttlMs } = this.options;
    // All programs may use the same value, which must not make one of them adopt another's lock.
    const options = { ttlMs, value: random.pick([undefined, "host"]) };
    if (this.isHealed) return options;
    const cancellation = new AbortController();
    if (random.chance(0.2)) clock.after(random.pick([1, 5, ttlMs]), () => cancellation.abort());
    return {
      ...options,
      waitMs: random.pick([0, ttlMs, Infinity, Infinity]),
      holdMs: random.chance(0.1) ? random.below(2 * ttlMs) : 0,
      signal: cancellation.signal,
    };
  }

  private async write({ client }: ClientProcess, lock: Lock): Promise<boolean> {
    const floor = this.ledger.highestRevision;
    try {
      const { revision } = await client.kv.set(`data/${lock.name}`, lock.token, { fence: lock });
      this.ledger.recordWrite(lock, revision, floor);
      return true;
    } catch (thrown) {
      const { code, retryable } = toTrilogError(thrown);
      if (code === "fenced") this.ledger.refusedWrites += 1;
      else if (!retryable && !isCausedByClosedClient(thrown)) this.ledger.failure ??= thrown;
      return false;
    }
  }
}

/** Watches a lock, whose tokens must increase. */
class Observer extends ClientProcess {
  /** Whether the lock had no holder when it was last observed. */
  seesFreeLock = false;

  async run(lockName: string, ledger: LockLedger): Promise<void> {
    let lastToken = 0;
    for await (const holder of this.client.watchLock(lockName)) {
      ledger.observations += 1;
      this.seesFreeLock = holder === null;
      if (holder !== null && holder.token < lastToken) {
        ledger.fail(`an observer saw token ${holder.token} after token ${lastToken}`);
      }
      lastToken = holder?.token ?? lastToken;
    }
  }
}
