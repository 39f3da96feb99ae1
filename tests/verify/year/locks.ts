/**
 * This module makes fenced writes under locks, which the simulator's ledger checks. The application
 * keeps one lock while it is suspended, and the store must refuse its write in the next period.
 */

import { sleep } from "../../../lib/base/time/clock.ts";
import { toTrilogError } from "../../../lib/base/errors.ts";
import type { Lock } from "../../../lib/client/store/lock_types.ts";
import type { ClientProcess } from "../../../lib/verify/sim/deployment/clients.ts";
import { Judge } from "../../../lib/verify/sim/mix/judge.ts";
import { LockLedger } from "../../../lib/verify/sim/mix/workloads/locks/ledger.ts";
import { retried, type Site, type Workload } from "./site.ts";

const TTL_MS = 3_000;
const ROUNDS = 2;

export class Locks implements Workload {
  private readonly judge = new Judge();
  private readonly ledger = new LockLedger(this.judge);
  private expired: Lock | null = null;

  constructor(private readonly site: Site, private readonly horizonMs: number) {}

  start(): Promise<void> {
    return Promise.resolve();
  }

  async work(period: number, application: ClientProcess, visitor: ClientProcess): Promise<void> {
    const { ledger, expired, site } = this;
    const floor = ledger.highestRevision;
    ledger.grants.length = ledger.writes.length = 0;
    await Promise.all([application, visitor].map(async (program) => {
      for (let round = 0; round < ROUNDS; round += 1) {
        const lock = await this.acquire(program, round === 0 ? "report" : `import-${period}`);
        await this.write(program, `${program.name}/${period}/${round}`, lock);
        await sleep(program.clock, 50);
        await lock.release();
      }
    }));
    if (expired !== null) {
      const isAccepted = await this.write(application, "late", expired);
      site.require(!isAccepted, "the store accepted a write under an expired lock");
    }
    this.expired = await this.acquire(application, "report");
    const haveRisen = ledger.grants.every(({ lock }) => lock.token > floor);
    site.require(haveRisen, "a token was not greater than those of earlier periods");
    ledger.audit();
    if (this.judge.failure !== null) throw this.judge.failure;
  }

  missing(): string[] {
    return [];
  }

  private async acquire(program: ClientProcess, name: string): Promise<Lock> {
    const { process, client } = program;
    const requestedAtMs = process.nowMs;
    const lock = await retried(program, () => client.lock(name, { ttlMs: TTL_MS }));
    this.ledger.recordGrant(lock, process, requestedAtMs);
    this.site.count("locks");
    return lock;
  }

  /** Writes a key that expires. Returns false if the store refuses the lock. */
  private async write(program: ClientProcess, key: string, fence: Lock): Promise<boolean> {
    const floor = this.ledger.highestRevision;
    const options = { fence, ttlMs: this.horizonMs };
    try {
      const { revision } = await retried(
        program,
        () => program.client.kv.set(key, "done", options),
      );
      this.ledger.recordWrite(fence, revision, floor);
      return true;
    } catch (thrown) {
      if (toTrilogError(thrown).code === "fenced") return false;
      throw thrown;
    }
  }
}
