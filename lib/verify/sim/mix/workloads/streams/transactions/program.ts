/** This module defines what all transactional programs share, and what outlives their processes. */

import { toTrilogError } from "../../../../../../base/errors.ts";
import type { Prng } from "../../../../../../base/prng.ts";
import type { Call } from "../../../history.ts";
import type { FrontEnd } from "../../../plan.ts";
import type { Program } from "../../../programs.ts";
import type { Session } from "../../../session.ts";
import type { MixWorld } from "../../../world.ts";
import type { Progress, RecordedTransaction, TransactionLedger } from "./ledger.ts";
import { OUTPUT, PARTITIONS, type ProgramKind, type Settings } from "./settings.ts";

/** The usual maximum of the time that a program works between two steps of a transaction. */
export const MAX_THINK_TIME_MS = 60;
const RESTART_DELAY_MS = 300;

/** One program, with all the processes that it has had. */
export class Slot {
  readonly name: string;
  /** The consumer group whose offsets it commits. */
  readonly group: string;
  readonly processes: TransactingProcess[] = [];
  program: Program | null = null;
  /** The number of further transactions that it is asked to run. */
  wanted = 0;
  commits = 0;
  /** The last offset that a writer has tried to commit. */
  offset = 0;
  /** The offset of the last message that it has read in each partition of the output. */
  readonly lastRead = [0, 0];

  constructor(readonly kind: ProgramKind, readonly number: number) {
    this.name = `p${number + 1}`;
    const shared = kind === "kafka_member" ? "members" : "copiers";
    this.group = kind.endsWith("writer") ? `group-${this.name}` : shared;
  }

  request(count: number): void {
    this.wanted += count;
    for (const process of this.processes) process.wake();
  }
}

export interface ProcessContext {
  readonly world: MixWorld;
  readonly ledger: TransactionLedger;
  readonly settings: Settings;
  readonly slot: Slot;
  readonly session: Session;
}

export abstract class TransactingProcess {
  /** The number of its unfinished transactions. */
  running = 0;
  protected readonly sinceMs: number;
  protected readonly random: Prng;
  private onWake: (() => void) | null = null;

  constructor(readonly context: ProcessContext) {
    this.sinceMs = context.world.nowMs;
    this.random = context.session.random;
  }

  /** The process exits when this resolves. */
  protected abstract run(): Promise<void>;

  start(): void {
    const { world, slot, session } = this.context;
    slot.processes.push(this);
    world.judge.watch(
      this.run().then(() => {
        if (slot.program!.session === session) slot.program!.kill(RESTART_DELAY_MS);
        else session.process.kill();
      }),
    );
  }

  wake(): void {
    const { onWake } = this;
    this.onWake = null;
    if (onWake !== null) this.context.session.process.deliver("wake", onWake);
  }

  /** Pauses this process and starts a second one. Returns false if that is not possible now. */
  startSuccessor(_pauseMs: number): boolean {
    return false;
  }

  /** Resolves when the program is asked for a transaction, or when `needsNone` returns true. */
  protected async awaitRequest(needsNone = () => false): Promise<void> {
    const { slot } = this.context;
    while (slot.wanted <= 0 && !needsNone()) await new Promise<void>((run) => this.onWake = run);
    if (!needsNone()) slot.wanted -= 1;
  }

  /** Returns true with a probability, unless the faults have healed. */
  protected misbehaves(probability: number): boolean {
    return !this.context.world.isHealed && this.random.chance(probability);
  }

  protected simulateWork(maxMs = MAX_THINK_TIME_MS): Promise<void> {
    return this.context.session.sleep(this.random.below(maxMs));
  }

  /** Keeps a transaction open, sometimes for long. */
  protected async keepOpen(): Promise<void> {
    const { world, settings, slot } = this.context;
    world.requests.recordOpening(slot.name);
    if (settings.readsOutput) await Promise.all(PARTITIONS.map((at) => this.readOutput(at)));
    await this.simulateWork(this.misbehaves(0.3) ? settings.maxOpenMs : MAX_THINK_TIME_MS);
  }

  /** Records one transaction, which `perform` runs. It must reject unless it has committed. */
  protected async record(
    via: FrontEnd,
    progress: Progress | null,
    perform: (transaction: RecordedTransaction) => Promise<void>,
  ): Promise<Call> {
    const { ledger, slot, session } = this.context;
    const transaction = ledger.begin(slot.name, this.sinceMs, progress);
    const needs = [["produce", OUTPUT]] as const;
    this.running += 1;
    const description = { kind: "transaction", subject: OUTPUT, via, needs };
    const call = await session.call(description, () => perform(transaction));
    this.running -= 1;
    if (call.outcome !== "done") return call;
    ledger.recordCommitted(transaction);
    slot.commits += 1;
    return call;
  }

  /** Fetches once, from the last message that the program has read. */
  private async readOutput(partition: number): Promise<void> {
    const { ledger, slot: { lastRead }, session: { client } } = this.context;
    const options = { onBehind: "earliest", maxWaitMs: 0, patienceMs: 200 } as const;
    try {
      const reader = client.reader(OUTPUT, partition, { from: lastRead[partition], ...options });
      for (const { offset, value } of (await reader.next()).records) {
        ledger.recordRead(partition, offset, value);
        lastRead[partition] = offset;
      }
    } catch (thrown) {
      if (toTrilogError(thrown).code === "internal") throw thrown;
    }
  }
}
