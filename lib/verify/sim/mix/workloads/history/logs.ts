/** This module lets the jobs of the workload `history` log lines, and judges what is read back. */

import type { Queue } from "../../../../../client/queues/queue.ts";
import type { QueueJob } from "../../../../../client/queues/queue_job.ts";
import type { Call } from "../../history.ts";
import type { Session } from "../../session.ts";
import type { MixWorld } from "../../world.ts";
import { HISTORY, LOGS, QUEUE } from "./settings.ts";
import type { ExcuseName } from "../../excuses.ts";
import { finalRead } from "../../final_reads.ts";

const OWN_LINES = "A job's log has only its own lines, each once";
const ALL_LINES = "A job's log has all its lines";
/** The audit reads the logs of so many of the newest jobs. */
const AUDITED_JOBS = 5;
const DELIVERY_MS = 3_000;
/** These periods concern only the topic of entries. */
const HARMLESS_PERIODS = ["stalled_history", "full_history"];

type Orders = Pick<Queue<unknown, unknown>, "job">;

export class OrderLogs {
  /** The lines that handlers have logged, by address. No two lines are equal. */
  private readonly logged = new Map<string, string[]>();
  private readonly writtenMs = new Map<string, number>();
  private count = 0;

  constructor(private readonly world: MixWorld) {}

  write(job: QueueJob): void {
    const text = `line ${this.count += 1}`;
    this.logged.getOrInsert(job.address, []).push(text);
    this.writtenMs.set(text, this.world.nowMs);
    job.log(text);
  }

  read(session: Session, queue: Orders, address: string): Promise<Call<string[]>> {
    return session.call({ kind: "read_order_log", isRead: true, subject: QUEUE }, async () => {
      const texts = (await queue.job(address).history()).lines.map(({ text }) => text);
      const own = this.logged.get(address) ?? [];
      this.world.operations.add("log_lines", texts.length);
      this.world.judge.require(
        texts.every((text, at) => own.includes(text) && texts.indexOf(text) === at),
        OWN_LINES,
        () => `${address} has logged [${own}], but its log is [${texts}]`,
      );
      return texts;
    });
  }

  async audit(queue: Orders): Promise<void> {
    const { world, world: { judge, operator } } = this;
    await world.sleep(DELIVERY_MS);
    for (const [address, own] of [...this.logged].slice(-AUDITED_JOBS)) {
      const { value: texts = [] } = await finalRead(
        world,
        () => this.read(operator, queue, address),
        ({ code }) => code === "no_such_job" || code === "forgotten",
      );
      const evidence = () => `${address} has logged [${own}], but its log is [${texts}]`;
      for (const text of own.filter((one) => !texts.includes(one))) {
        judge.requireExcuse(this.excuseForLine(this.writtenMs.get(text)!), ALL_LINES, evidence);
      }
    }
  }

  /** A fault excuses a line only if it began before the worker had had the time to store that line. */
  private excuseForLine(writtenMs: number): ExcuseName | null {
    const { history, disturbedMs, messages, plan } = this.world;
    const storedMs = writtenMs + DELIVERY_MS;
    const mayBeDropped = disturbedMs <= storedMs || plan.cluster.memory !== undefined ||
      history.periodsBetween(null, 0, storedMs).some(({ kind }) =>
        !HARMLESS_PERIODS.includes(kind)
      );
    return history.excuseForState([QUEUE, HISTORY, LOGS], writtenMs) ??
      messages.excuseForGap(LOGS, writtenMs) ?? (mayBeDropped ? "dropped_log_lines" : null);
  }
}
