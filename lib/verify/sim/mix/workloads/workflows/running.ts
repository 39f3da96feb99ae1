/** This module runs the workflow of the workload `workflows`, and judges its effects and its ids. */

import { PermanentError, type Queue, type QueueJob, StepError } from "../../../../../client/mod.ts";
import type { ExcuseName } from "../../excuses.ts";
import type { Call } from "../../history.ts";
import type { WorkloadPlan } from "../../plan.ts";
import type { Session } from "../../session.ts";
import type { RunningWorkload } from "../../workload.ts";
import type { MixWorld } from "../../world.ts";
import { isDeletedByRetention } from "../deleted_jobs.ts";
import { backlogOf } from "../steps/backlog.ts";
import { QUIET, startWorker, withoutStack } from "../workers.ts";

export const CHECKOUTS = "checkouts";
/** How shipping goes wrong. With `dead`, the job dies before its first step and needs a rerun. */
export const DEFECTS = ["none", "flaky", "failing", "permanent", "crash", "hang", "dead"] as const;

const EITHER = "No order is both refunded and shipped, unless mayHaveSucceeded was true";
const ONE_JOB = "No id of a workflow has two unfinished jobs";
const TIMEOUT_MS = 3_000;
const OPTIONS = {
  retries: 1_000,
  backoffMs: 20,
  longestBackoffMs: 200,
  leaseMs: 4_000,
  timeoutMs: TIMEOUT_MS,
  history: false,
};
/** Every job outlasts its id's lifetime, and is replayed after its last effect. */
const [ID_LIFETIME_MS, SLEEP_MS] = [1_000, 4_000];
const WORKERS = 2;
const POLL_MS = 500;
const POLLS_PER_PROBE = 20;

type Defect = typeof DEFECTS[number];

export interface Settings {
  readonly partitions: number;
}

interface Order {
  readonly id: string;
  readonly defect: Defect;
  readonly addedMs: number;
  isAcknowledged?: boolean;
  isStarted?: boolean;
  /** Whether a handler has returned. Until then, the order's job or its rerun is unfinished. */
  isEnded?: boolean;
  /** The address of its job, or of its rerun once that has started. */
  address?: string;
  /** Whether its dead job was cancelled, because the rerun of another order has its id. */
  isReplaced?: boolean;
}

/** What one job has done to the outside world. */
interface Effects {
  tries: number;
  isShipped?: boolean;
  refund?: "certain" | "in doubt";
}

export class RunningWorkflows implements RunningWorkload {
  /** The input of a job is its index in this list. */
  private readonly orders: Order[] = [];
  private readonly effectsByAddress = new Map<string, Effects>();
  private reruns = 0;
  private isAssisting = false;

  constructor(private readonly world: MixWorld, private readonly plan: WorkloadPlan<Settings>) {}

  async setUp(): Promise<void> {
    const { world } = this;
    await this.open();
    const holdsIds = async () =>
      (await world.operator.client.listTopics()).find(({ name }) => name === CHECKOUTS)?.holdIds;
    // The coordinator sets the option, and that may take longer than these ids last.
    while (!await world.operator.retried(holdsIds)) await world.sleep(POLL_MS);
    await world.sleep(POLL_MS);
    for (let number = 1; number <= WORKERS; number += 1) {
      startWorker(
        world,
        `${CHECKOUTS}-worker-${number}`,
        this.plan.user,
        (session, crash) =>
          this.queueOf(session).process((job) => this.checkOut(job, crash), {
            concurrency: 4,
            ...QUIET,
          }),
      );
    }
  }

  async probe(): Promise<void> {
    if (!this.isAssisting) this.world.judge.watch(this.assist());
    const first = this.orders.length;
    for (let polls = 0; !this.orders.slice(first).some(({ isEnded }) => isEnded); polls += 1) {
      if (polls % POLLS_PER_PROBE === 0) {
        await this.open().then(() => this.add(`probe-${this.orders.length}`, "none"));
      }
      await this.world.sleep(POLL_MS);
    }
  }

  pending(): string[] {
    return backlogOf(this.world.deployment, CHECKOUTS);
  }

  audit(): void {
    this.isAssisting = false;
    for (const order of this.orders) {
      if (!order.isAcknowledged || order.isEnded || order.isReplaced) continue;
      const excuse = isDeletedByRetention(this.world, order) ? "retention" : this.excuse;
      this.world.judge.requireExcuse(excuse, "Every job of a workflow ends", () => order.id);
    }
  }

  add(id: string, defect: Defect): Promise<Call> {
    const session = this.world.session(this.plan.user);
    // A small memory budget may leave no room for the id of a rerun.
    const isTight = defect === "dead" && this.world.plan.cluster.memory !== undefined;
    const order: Order = { id, defect: isTight ? "none" : defect, addedMs: this.world.nowMs };
    const index = this.orders.push(order) - 1;
    return session.call({ kind: "add_checkout", subject: CHECKOUTS }, async () => {
      const options = { id, uniqueForMs: ID_LIFETIME_MS };
      const { duplicate, address } = await this.queueOf(session).add(index, options);
      order.isAcknowledged = !duplicate;
      if (duplicate) this.world.operations.add("repeated_checkouts", 1);
      else order.address ??= address;
    });
  }

  rerunDead(session: Session = this.world.session(this.plan.user)): Promise<Call> {
    const [queue, tag] = [this.queueOf(session), `t${++this.reruns}`];
    return session.call({ kind: "rerun_checkouts", subject: CHECKOUTS }, async () => {
      const { stillDead = [], leftOut } = await queue.rerun({ state: "dead", endedSince: 0 }, {
        tag,
      });
      for (const address of stillDead.flatMap(({ addresses }) => addresses)) {
        await queue.cancel(address);
      }
      for (const { reason, addresses } of leftOut) {
        for (const order of this.orders.filter(({ address = "" }) => addresses.includes(address))) {
          if (reason === "same_id" && this.hasExcusedTwin(order)) order.isReplaced = true;
          else if (reason !== "no_input" || !isDeletedByRetention(this.world, order)) continue;
          await queue.cancel(order.address!);
        }
      }
    });
  }

  /** Jobs with one id get one rerun, and the others stay dead. Only a forgotten id allows such twins. */
  private hasExcusedTwin(order: Order): boolean {
    return this.orders.some((other) =>
      other !== order && other.id === order.id && other.isStarted
    ) && this.world.judge.accepts(this.excuseForTwins(order));
  }

  private excuseForTwins({ addedMs }: Order): ExcuseName | null {
    const call = { startMs: addedMs, effectUntilMs: Infinity };
    return this.world.history.excuseForForgottenId(CHECKOUTS, call) ?? this.excuse;
  }

  private async checkOut(job: QueueJob<number>, crash: () => void): Promise<void> {
    const order = this.orders[job.data];
    order.address = job.address;
    this.noteStart(order);
    if (order.defect === "dead" && job.id === order.id) {
      throw withoutStack(new PermanentError("a bad release"));
    }
    const effects = this.effectsByAddress.get(job.address) ?? { tries: 0 };
    this.effectsByAddress.set(job.address, effects);
    try {
      await job.step("ship", () => this.ship(order, effects, crash), { retries: 2 });
    } catch (thrown) {
      if (!(thrown instanceof StepError)) throw thrown;
      await job.step("refund", () => {
        effects.refund = thrown.mayHaveSucceeded ? effects.refund ?? "in doubt" : "certain";
        this.world.operations.add("refunds", 1);
        this.judgeEffects(order, effects);
      });
    }
    await job.sleep("settle", SLEEP_MS);
    order.isEnded = true;
  }

  /** The carrier recovers after a refund, so that a forgotten failure would ship the order. */
  private async ship(order: Order, effects: Effects, crash: () => void): Promise<void> {
    const { defect } = order;
    const isFirst = ++effects.tries === 1;
    const isCutOff = isFirst && (defect === "crash" || defect === "hang");
    const works = defect === "none" || defect === "dead" || (defect === "flaky" && !isFirst);
    if (!works && !isCutOff && effects.refund === undefined) {
      // After a `PermanentError`, only the record of the crash puts the shipment in doubt.
      const isPermanent = defect === "permanent" || defect === "crash";
      throw withoutStack(new (isPermanent ? PermanentError : Error)("no carrier"));
    }
    effects.isShipped = true;
    this.judgeEffects(order, effects);
    if (!isCutOff) return;
    if (defect === "crash") crash();
    await this.world.sleep(2 * TIMEOUT_MS);
  }

  private judgeEffects({ id, defect }: Order, { isShipped, refund }: Effects): void {
    if (!isShipped || refund !== "certain") return;
    this.world.judge.requireExcuse(this.excuse, EITHER, () => `${id} (${defect}) is both`);
  }

  private noteStart(order: Order): void {
    order.isStarted = true;
    const isOpen = ({ id, isStarted, isEnded }: Order) => id === order.id && isStarted && !isEnded;
    const open = this.orders.filter(isOpen);
    if (open.length < 2) return;
    const kept = open.filter((one) => !isDeletedByRetention(this.world, one));
    const excuse = kept.length < 2 ? "retention" : this.excuseForTwins(kept[0]);
    this.world.judge.requireExcuse(excuse, ONE_JOB, () => `${order.id} has ${open.length}`);
  }

  /** Repairs what remains. After a loss, it also cancels the jobs whose inputs may be gone. */
  private async assist(): Promise<void> {
    const { world } = this;
    for (this.isAssisting = true; this.isAssisting; await world.sleep(POLL_MS)) {
      if (this.pending().length === 0) continue;
      await this.rerunDead(world.operator);
      if (!this.world.judge.accepts(this.excuse)) continue;
      const { operator } = world;
      await operator.call(
        { kind: "cancel_checkouts", subject: CHECKOUTS },
        () => this.queueOf(operator).cancel({ state: "dead" }),
      );
    }
  }

  /** Declares the workflow afresh, because a loss may have undone its settings. */
  private async open(): Promise<void> {
    const { operator } = this.world;
    await operator.retried(() => this.queueOf(operator).configure(OPTIONS), ["no_such_topic"]);
  }

  private queueOf({ client }: Session): Queue<number> {
    return client.queue<number>(CHECKOUTS, { ...OPTIONS, ...this.plan.settings });
  }

  private get excuse(): ExcuseName | null {
    return this.world.history.excuseForState([CHECKOUTS]);
  }
}
