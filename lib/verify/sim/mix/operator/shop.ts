/**
 * This module runs an application that stores the addresses of its jobs, and judges what they and its
 * ids mean after restores. Unlike the programs of workloads, it survives the loss of the cluster.
 */

import { toTrilogError } from "../../../../base/errors.ts";
import type { Queue } from "../../../../client/queues/queue.ts";
import { restoredTopicsMethod } from "../../../../protocol/mod.ts";
import type { ExcuseName } from "../excuses.ts";
import { hits, type Loss } from "../history.ts";
import { Session } from "../session.ts";
import { QUIET } from "../workloads/workers.ts";
import type { MixWorld } from "../world.ts";
import { REQUEST_TIMEOUT_MS } from "./commands.ts";

/** No sleep or jump of the clocks lasts this long. */
const UNIQUE_FOR_MS = 300 * 86_400_000;
const POLL_MS = 300;

interface Order {
  readonly id: string;
  readonly address: string;
  /** The number of restores before it was acknowledged. */
  readonly restores: number;
}

export class Shop {
  /** The range of offsets that each restore has drawn. */
  private readonly ranges: number[] = [];
  /** Whether a restore has warned that it omits ids. */
  private lacksIds = false;
  private session: Session;
  private readonly orders = new Map<string, Order>();
  private saved: readonly Order[] = [];
  private readonly ran = new Set<string>();
  private count = 0;

  constructor(private readonly world: MixWorld, readonly name: string) {
    this.session = this.newSession();
  }

  /** Adds the orders that the coming backup must have as waiting. */
  async open(): Promise<void> {
    await this.order();
    await this.order();
    this.saved = [...this.orders.values()];
  }

  /** Adds an order to its queue, and a job to a queue that the backup lacks. */
  async trade(): Promise<void> {
    await Promise.all([this.order(), this.order(`${this.name}-late`)]);
  }

  /** Starts a worker, which must never end by itself. */
  work(): void {
    const worker = this.queue().process(({ data }) => void this.ran.add(data), QUIET);
    worker.finished.catch((thrown) =>
      this.require(false, "A worker continues with the restored cluster", () => String(thrown))
    );
  }

  /** Forgets which jobs have run, because a restore brings them back. */
  forgetRuns(): void {
    this.ran.clear();
  }

  /** Starts a new process with a worker, as a supervisor does. */
  restart(): void {
    this.session.process.kill();
    this.session = this.newSession();
    this.work();
  }

  async recordRestore(lacksIds: boolean): Promise<void> {
    const { client } = this.session;
    const read = () => client.managers.request(restoredTopicsMethod, {}, REQUEST_TIMEOUT_MS);
    // The call with which a client finds the restored cluster fails once.
    this.ranges.push((await this.session.retried(read, ["wrong_cluster"])).offsetRange);
    this.lacksIds = lacksIds;
  }

  async deleteQueue(): Promise<void> {
    await this.session.retried(() => this.queue().delete());
  }

  async resumeQueue(): Promise<void> {
    this.require(this.ran.size === 0, "A restored queue is paused", () => `${[...this.ran]} ran`);
    await this.session.retried(() => this.queue().resume()).catch((thrown) =>
      this.require(false, "A restored queue has its group", () => String(thrown))
    );
  }

  /** Adds the saved orders again, and waits until they have run. */
  async audit(): Promise<void> {
    for (const { id, address } of this.saved) {
      const again = await this.add(this.name, id);
      if (again === address) continue;
      this.world.judge.requireExcuse(
        this.lacksIds ? "omitted_ids" : null,
        "A restore keeps the ids of its jobs",
        () => `${id} was at ${address}, and adding it again gave ${again}`,
      );
    }
    while (
      !this.saved.every(({ id }) => this.ran.has(id)) &&
      !this.world.judge.accepts(this.lostGroups())
    ) {
      await this.world.sleep(POLL_MS);
    }
  }

  [Symbol.dispose](): void {
    this.session.process.kill();
  }

  private async order(queue = this.name): Promise<void> {
    const id = `order-${++this.count}`;
    const address = await this.add(queue, id);
    if (address === null) return;
    const { ranges, world: { judge } } = this;
    const earlier = this.orders.get(address);
    this.orders.set(address, { id, address, restores: ranges.length });
    if (earlier === undefined) return;
    const isSameDraw = earlier.restores < ranges.length &&
      ranges[earlier.restores - 1] === ranges.at(-1);
    judge.requireExcuse(
      isSameDraw ? "same_range" : null,
      "The address of a lost job names no new job",
      () => `${earlier.id} and ${id} are both at ${address}`,
    );
  }

  /** Returns the address, or null if a lowered limit leaves no room for the job. */
  private async add(queue: string, id: string): Promise<string | null> {
    const add = () => this.queue(queue).add(id, { id, uniqueForMs: UNIQUE_FOR_MS });
    try {
      return (await this.session.retried(add, ["not_enough_brokers"])).address;
    } catch (thrown) {
      if (toTrilogError(thrown).code !== "storage_full") throw thrown;
      return null;
    }
  }

  private require(holds: boolean, promise: string, evidence: () => string): void {
    if (!holds) this.world.judge.requireExcuse(this.lostGroups(), promise, evidence);
  }

  private lostGroups(): ExcuseName | null {
    const isRecovery = (loss: Loss) => loss.excuse !== "restore" && hits(loss, this.name);
    return this.world.history.lossSince(0, isRecovery)?.excuse ?? null;
  }

  private queue(name = this.name): Queue<string> {
    return this.session.client.queue<string>(name, { partitions: 1 });
  }

  private newSession(): Session {
    const { world, name } = this;
    return new Session(
      world,
      name,
      world.newRandom(name),
      world.loginOf(world.users.administrator),
    );
  }
}
