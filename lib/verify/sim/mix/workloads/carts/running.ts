/** This module runs the programs of the workload `carts`. */

import type { Queue, QueueJob } from "../../../../../client/mod.ts";
import type { Call } from "../../history.ts";
import type { WorkloadPlan } from "../../plan.ts";
import type { Session } from "../../session.ts";
import type { RunningWorkload } from "../../workload.ts";
import type { MixWorld } from "../../world.ts";
import { backlogOf } from "../steps/backlog.ts";
import { QUIET, startWorker } from "../workers.ts";
import { type Cart, CartLedger, type CartPlan, CARTS, type Settings } from "./ledger.ts";
import { watchRounds } from "./rounds.ts";

/** A job receives at most this many signals, so that its waits fit into its record. */
export const MAX_ITEMS = 20;

const OPTIONS = { retries: 1_000, backoffMs: 20, longestBackoffMs: 200, leaseMs: 4_000 };
const NO_WARNINGS = { onWarning() {} };
const PROBE = { idleMs: 0, saveMs: 0, rounds: 1 };
const WORKERS = 2;
const POLL_MS = 500;
const POLLS_PER_PROBE = 20;
const PATIENCE = { polls: 30, pauseMs: 100 };

interface State {
  readonly order: number;
  readonly round: number;
}

export class RunningCarts implements RunningWorkload {
  private readonly ledger: CartLedger;
  private isAssisting = false;

  constructor(private readonly world: MixWorld, private readonly plan: WorkloadPlan<Settings>) {
    this.ledger = new CartLedger(world, plan.settings);
    watchRounds(world, plan.settings);
  }

  async setUp(): Promise<void> {
    await this.open();
    const options = { concurrency: 8, ...QUIET };
    for (let number = 1; number <= WORKERS; number += 1) {
      startWorker(
        this.world,
        `${CARTS}-worker-${number}`,
        this.plan.user,
        (session) => this.queueOf(session).process((job) => this.shop(job, session), options),
      );
    }
  }

  async probe(): Promise<void> {
    const { world, ledger: { carts, orders } } = this;
    if (!this.isAssisting) world.judge.watch(this.assist());
    const first = orders.length;
    const hasEnded = ({ order, isEnded }: Cart) => isEnded && orders.indexOf(order) >= first;
    for (let polls = 0; !carts.some(hasEnded); polls += 1) {
      if (polls % POLLS_PER_PROBE === 0) {
        await this.open().then(() => this.add(`probe-${orders.length}`, PROBE));
      }
      await world.sleep(POLL_MS);
    }
  }

  pending(): string[] {
    return backlogOf(this.world.deployment, CARTS);
  }

  audit(): void {
    this.isAssisting = false;
    this.ledger.audit();
  }

  add(id: string, plan: CartPlan): Promise<Call> {
    const { ledger, world, plan: { settings: { mode } } } = this;
    const order = { ...plan, id, addedMs: world.nowMs };
    const state = { order: ledger.orders.push(order) - 1, round: 0 };
    const hasKey = mode === "fair" || mode === "ordered_with_keys";
    const options = { id, uniqueForMs: 1_000, ...hasKey && { key: id } };
    return this.call("add_cart", async (queue) => {
      const { address, duplicate } = await queue.add(state, options);
      if (duplicate) return;
      ledger.cartOf(order, address);
      const isAwaited = (old: Cart) =>
        old.order.id === id && old.cancelledMs !== undefined && old.saves.size > 0;
      if (ledger.carts.some(isAwaited)) ledger.count("replacements_during_steps");
    });
  }

  async sendItems(number: number, hasIds: boolean, pausesMs: readonly number[]): Promise<boolean> {
    const cart = await this.pick(number, ({ isEnded, cancelledMs }) => !isEnded && !cancelledMs);
    if (cart === null) return false;
    for (const pauseMs of pausesMs) {
      await this.world.session(this.plan.user).sleep(pauseMs);
      if (cart.sent.length >= MAX_ITEMS) break;
      const { error } = await this.call("send_item", (queue, call) => {
        const item = cart.sent.push(call) - 1;
        return queue.job(cart.address).signal("item", item, hasIds ? { id: `${item}` } : {});
      });
      if (error?.code === "job_finished" && cart.saves.size > 0 && !cart.cancelledMs) {
        this.ledger.count("late_signals");
      }
    }
    return true;
  }

  async replace(number: number, force: boolean, plan: CartPlan): Promise<Call | false> {
    const cart = await this.pick(number, ({ saves }) => saves.size > 0);
    if (cart === null) return false;
    await this.call("cancel_cart", async (queue) => {
      const count = await queue.cancel(cart.address, { force, freeId: true, ...NO_WARNINGS });
      if (count > 0) cart.cancelledMs ??= this.world.nowMs;
    });
    return await this.add(cart.order.id, plan);
  }

  private async shop(job: QueueJob<State>, session: Session): Promise<void> {
    const { ledger } = this;
    const { order: index, round } = job.data;
    const order = ledger.orders[index];
    const cart = ledger.cartOf(order, job.address);
    ledger.noteRun(cart);
    const options = {
      signals: ["item"],
      timeoutMs: order.idleMs,
      ...order.idleMs === 0 && { refuseLate: true },
    };
    for (let count = 0;; count += 1) {
      const item = await job.waitFor<number>(`item ${count}`, options);
      if (item === null) break;
      if (!cart.consumed.has(item.value)) ledger.count(round ? "items_after_restarts" : "items");
      cart.consumed.add(item.value);
    }
    const isLast = round === order.rounds - 1;
    cart.isClosed ||= isLast;
    const overlaps = new Set<string>();
    await job.step("save", async () => {
      cart.saves.add(overlaps);
      await session.sleep(order.saveMs);
      cart.saves.delete(overlaps);
    });
    ledger.noteSaved(cart, overlaps);
    if (!isLast) await job.restart({ order: index, round: round + 1 });
    cart.isEnded = true;
  }

  /** Waits a while for a job that meets a condition. Every fourth number accepts any job instead. */
  private async pick(number: number, isPreferred: (cart: Cart) => boolean): Promise<Cart | null> {
    const session = this.world.session(this.plan.user);
    for (let polls = 0; polls < PATIENCE.polls; polls += 1) {
      const among = this.ledger.carts.filter((cart) => number % 4 === 3 || isPreferred(cart));
      if (among.length > 0) return among.at(-1 - number % among.length)!;
      await session.sleep(PATIENCE.pauseMs);
    }
    return null;
  }

  /** After a loss, it cancels the jobs that have died because their inputs are gone. */
  private async assist(): Promise<void> {
    const { world, ledger } = this;
    for (this.isAssisting = true; this.isAssisting; await world.sleep(POLL_MS)) {
      if (this.pending().length === 0 || !world.judge.accepts(ledger.excuse)) continue;
      await this.call("cancel_cart", (queue) => queue.cancel({ state: "dead" }, NO_WARNINGS));
    }
  }

  private call(kind: string, perform: (queue: Queue<State>, call: Call) => Promise<unknown>) {
    const { world } = this;
    const session = this.isAssisting ? world.operator : world.session(this.plan.user);
    return session.call({ kind, subject: CARTS }, (call) => perform(this.queueOf(session), call));
  }

  /** Declares the workflow afresh, because a loss may have undone its settings. */
  private async open(): Promise<void> {
    const { operator } = this.world;
    await operator.retried(() => this.queueOf(operator).configure(OPTIONS), ["no_such_topic"]);
  }

  private queueOf({ client }: Session): Queue<State> {
    const { partitions, mode } = this.plan.settings;
    return client.queue<State>(CARTS, {
      ...OPTIONS,
      history: false,
      partitions,
      ordered: mode === "ordered_with_keys" || mode === "ordered_without_keys",
      ...mode === "fair" && { perKey: { fair: true } },
    });
  }
}
