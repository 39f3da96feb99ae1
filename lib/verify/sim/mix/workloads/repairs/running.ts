/** This module runs the queues of the workload `repairs`, repairs their jobs, and judges the effects. */

import { ignoreBecause } from "../../../../../base/async/ignored_failures.ts";
import { toTrilogError } from "../../../../../base/errors.ts";
import { PermanentError, type Queue, type QueueJob } from "../../../../../client/mod.ts";
import type { ExcuseName } from "../../excuses.ts";
import type { Call } from "../../history.ts";
import type { WorkloadPlan } from "../../plan.ts";
import type { Session } from "../../session.ts";
import type { RunningWorkload } from "../../workload.ts";
import type { MixWorld } from "../../world.ts";
import { isDeletedByRetention } from "../deleted_jobs.ts";
import { backlogOf } from "../steps/backlog.ts";
import { QUIET, startWorker, withoutStack } from "../workers.ts";

export const PURCHASES = "purchases";
export const PARCELS = "purchases-parcels";
/** Which of a purchase's two jobs die. */
export const DEFECTS = ["none", "parent", "child", "both"] as const;

const QUEUES = [PURCHASES, PARCELS];
const ONCE = "A repaired job is charged and shipped once";
/** Only a `PermanentError` makes a job dead with so many retries. */
const OPTIONS = { retries: 1_000, backoffMs: 20, longestBackoffMs: 200, leaseMs: 4_000 };
const POLL_MS = 500;
const POLLS_PER_PROBE = 10;
const badRelease = () => withoutStack(new PermanentError("a bad release"));

export interface Settings {
  readonly partitions: number;
}

interface Purchase {
  readonly id: string;
  readonly needsRerun: boolean;
  /** The idempotency keys under which it was charged and shipped. */
  readonly charges: Set<string>;
  readonly shipments: Set<string>;
  readonly addedMs: number;
  isChildBroken: boolean;
  hasChildFailed?: boolean;
  isAcknowledged?: boolean;
  originalAddress?: string;
  /** The job that has survived, which is the original or its rerun. */
  address?: string;
  isSignalled?: boolean;
  isDone?: boolean;
}

const KEEPING_ID = { freeId: false };

export class RunningRepairs implements RunningWorkload {
  /** The input of a job is its index in this list. */
  private readonly purchases: Purchase[] = [];
  private tag = 0;
  private readonly reruns = { begun: 0, ended: 0 };
  private isAssisting = false;
  private isProbing = false;

  constructor(private readonly world: MixWorld, private readonly plan: WorkloadPlan<Settings>) {}

  async setUp(): Promise<void> {
    await this.open();
    for (const queue of QUEUES) {
      startWorker(this.world, `${queue}-worker`, this.plan.user, (one) => this.launch(one, queue));
    }
  }

  async probe(): Promise<void> {
    if (!this.isAssisting) this.world.judge.watch(this.assist());
    const first = this.purchases.length;
    this.isProbing = true;
    for (let polls = 0; !this.purchases.slice(first).some(({ isDone }) => isDone); polls += 1) {
      if (polls % POLLS_PER_PROBE === 0) await this.open().then(() => this.add("none"));
      await this.world.sleep(POLL_MS);
    }
    this.isProbing = false;
  }

  pending(): string[] {
    return QUEUES.flatMap((queue) => backlogOf(this.world.deployment, queue));
  }

  audit(): void {
    this.isAssisting = false;
    for (const purchase of this.purchases) {
      const { id, charges, shipments, isDone, isAcknowledged } = purchase;
      if (!isDone && this.excusesDeletion(purchase)) continue;
      const isOnce = isDone ? charges.size === 1 && shipments.size === 1 : !isAcknowledged;
      this.require(
        isOnce,
        ONCE,
        `${id} has ${charges.size} charges and ${shipments.size} shipments`,
      );
    }
  }

  add(defect: typeof DEFECTS[number]): Promise<Call> {
    const session = this.world.session(this.plan.user);
    const index = this.purchases.length;
    const purchase: Purchase = {
      id: `purchase-${index}`,
      addedMs: this.world.nowMs,
      needsRerun: defect === "parent" || defect === "both",
      isChildBroken: defect === "child" || defect === "both",
      charges: new Set(),
      shipments: new Set(),
    };
    this.purchases.push(purchase);
    // Added partitions move the ids of jobs without keys, so that one tag could add two reruns.
    const mayGrow = this.world.plan.events.some(({ kind }) => kind === "grow");
    return session.call({ kind: "add_purchase", subject: PURCHASES }, async () => {
      const { address } = await this.queueOf(session, PURCHASES).add(index, {
        id: purchase.id,
        ...mayGrow && { key: purchase.id },
      });
      purchase.isAcknowledged = true;
      purchase.originalAddress = address;
    });
  }

  repair(session: Session = this.world.session(this.plan.user)): Promise<Call> {
    const [purchases, parcels] = QUEUES.map((name) => this.queueOf(session, name));
    return session.call({ kind: "repair_purchases", subject: PURCHASES }, async () => {
      await this.rerunDead(purchases);
      for (const purchase of this.purchases) {
        if (purchase.hasChildFailed) purchase.isChildBroken = false;
      }
      const open = this.purchases.filter(({ address, isDone }) => address && !isDone);
      await Promise.allSettled(
        open.map((purchase) =>
          purchase.needsRerun && !purchase.isSignalled
            ? this.signal(purchases, purchase)
            : this.readChild(purchases, purchase)
        ),
      );
      this.world.operations.add("repaired_children", await parcels.retry({ state: "dead" }));
    });
  }

  private async rerunDead(queue: Queue<number>): Promise<void> {
    const { reruns } = this;
    const [beginsAlone, number] = [reruns.begun === reruns.ended, ++reruns.begun];
    try {
      const { retired, stillDead = [], leftOut } = await queue.rerun({
        state: "dead",
        endedSince: 0,
      }, {
        tag: `t${this.tag}`,
      });
      this.world.operations.add("retired_jobs", retired);
      for (const address of stillDead.flatMap(({ addresses }) => addresses)) {
        await queue.cancel(address, KEEPING_ID);
      }
      for (const { reason, addresses } of leftOut) {
        for (const address of reason === "no_input" ? addresses : []) {
          if (isDeletedByRetention(this.world, { address, addedMs: 0 })) {
            await queue.cancel(address, KEEPING_ID);
          }
        }
      }
      if (beginsAlone && reruns.begun === number) this.tag += 1;
    } finally {
      reruns.ended += 1;
    }
  }

  private async signal(queue: Queue<number>, purchase: Purchase): Promise<void> {
    const { id, address } = purchase;
    // A small memory budget may leave no room for the id.
    const reference = this.world.plan.cluster.memory === undefined ? { id } : address!;
    try {
      await queue.job(reference).signal("paid");
      purchase.isSignalled = true;
    } catch (thrown) {
      const { code, message } = toTrilogError(thrown);
      const isMissed = !purchase.isDone && (code === "no_such_job" || code === "job_finished");
      if (isMissed && this.excusesDeletion(purchase)) return;
      this.require(!isMissed, "The id of a job leads to its rerun", message);
    }
  }

  private async readChild(queue: Queue<number>, purchase: Purchase): Promise<void> {
    const { steps } = await queue.job(purchase.address!).timeline();
    if (!steps.some(({ children }) => children[0]?.awaitsRetry)) return;
    this.require(
      purchase.hasChildFailed === true,
      "A parent shows only dead children as dead",
      purchase.id,
    );
  }

  private launch(session: Session, queue: string) {
    const parcels = this.queueOf(session, PARCELS);
    return this.queueOf(session, queue).process(
      (job) => queue === PARCELS ? this.ship(job) : this.charge(job, parcels),
      { concurrency: 4, ...QUIET },
    );
  }

  private async charge(job: QueueJob<number>, parcels: Queue<number>): Promise<void> {
    const purchase = this.purchases[job.data];
    if (purchase.needsRerun && job.id === purchase.id) throw badRelease();
    purchase.address = job.address;
    purchase.charges.add(job.idempotencyKey);
    this.require(purchase.charges.size === 1, ONCE, `${job.id} is a further charge`);
    if (purchase.needsRerun) await job.waitFor("paid");
    const [{ state }] = await job.children("ship", [parcels.child(job.data)], { repairable: true });
    this.require(
      state === "done",
      "A parent waits for its dead child",
      `that of ${job.id} is ${state}`,
    );
    purchase.isDone = true;
  }

  private ship(job: QueueJob<number>): void {
    const purchase = this.purchases[job.data];
    purchase.hasChildFailed ||= purchase.isChildBroken;
    if (purchase.isChildBroken) throw badRelease();
    purchase.shipments.add(job.idempotencyKey);
  }

  /**
   * Repairs what remains. After a loss, it also cancels the jobs whose signals or children may be
   * gone. That waits for the end of a probe, whose job is suspended too while its child runs.
   */
  private async assist(): Promise<void> {
    const { world } = this;
    for (this.isAssisting = true; this.isAssisting; await world.sleep(POLL_MS)) {
      if (this.pending().length === 0) continue;
      await this.repair(world.operator);
      if (this.isProbing || !this.world.judge.accepts(this.excuse)) continue;
      for (const state of ["suspended", "dead"] as const) {
        await this.queueOf(world.operator, PURCHASES).cancel({ state }, KEEPING_ID).catch(
          ignoreBecause("faults make requests fail"),
        );
      }
    }
  }

  /** Declares the queues afresh, because a loss may have undone their settings. */
  private async open(): Promise<void> {
    const { operator } = this.world;
    for (const name of QUEUES) {
      await operator.retried(() => this.queueOf(operator, name).configure(OPTIONS), [
        "no_such_topic",
      ]);
    }
  }

  private queueOf({ client }: Session, name: string): Queue<number> {
    return client.queue<number>(name, { ...OPTIONS, ...this.plan.settings });
  }

  private excusesDeletion(
    { originalAddress, address = originalAddress, addedMs }: Purchase,
  ): boolean {
    const isDeleted = isDeletedByRetention(this.world, { address, addedMs });
    if (isDeleted) this.world.judge.excuse("retention");
    return isDeleted;
  }

  private require(isKept: boolean, promise: string, evidence: string): void {
    if (!isKept) this.world.judge.requireExcuse(this.excuse, promise, () => evidence);
  }

  private get excuse(): ExcuseName | null {
    return this.world.history.excuseForState(QUEUES);
  }
}
