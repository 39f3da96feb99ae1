/**
 * This module simulates the system `transactions`, which has one manager, three brokers, and
 * programs that only run transactions. After the faults, every transaction must end, and the output
 * must match the outcomes that were reported to the programs.
 */

import { textOf } from "../../../base/bytes.ts";
import { Prng } from "../../../base/prng.ts";
import { ClientProcess, readAll } from "../deployment/clients.ts";
import { Deployment } from "../deployment/deployment.ts";
import { describe } from "../deployment/health.ts";
import { Operator } from "../deployment/operator.ts";
import type { Scheduler } from "../scheduler.ts";
import { Simulation } from "../simulation.ts";
import type { Operations } from "../system.ts";
import type { TransactionFault } from "./faults.ts";
import { TransactionInjector } from "./injector.ts";
import { KafkaMember, KafkaWriter } from "./kafka_programs.ts";
import { KafkaReader } from "./kafka_reader.ts";
import { Ledger } from "./ledger.ts";
import { INPUT_MESSAGES, LibraryCopier, LibraryWriter } from "./library_programs.ts";
import { OffsetWatch } from "./offset_watch.ts";
import { INPUT, OUTPUT, PARTITIONS, type TransactionOptions } from "./options.ts";
import type { Program } from "./program.ts";
import { CoordinatorPartition } from "../../../queue/coordinator/service/coordinator_partition.ts";
import { ServedPartition } from "../../../queue/broker/served_partition.ts";

const PROGRAMS = {
  kafka_writers: KafkaWriter,
  kafka_members: KafkaMember,
  library_writers: LibraryWriter,
  library_copiers: LibraryCopier,
} as const;

export class TransactionSimulation extends Simulation<TransactionOptions, TransactionFault> {
  readonly injector: TransactionInjector;
  private readonly deployment: Deployment;
  private readonly ledger = new Ledger();
  private readonly operator: Operator;
  private readonly programs: readonly Program[];
  private readonly readers: readonly KafkaReader[];

  constructor(
    seed: number,
    options: TransactionOptions,
    faults: readonly TransactionFault[],
    scheduler: Scheduler,
  ) {
    super(options, faults, scheduler);
    const { ledger } = this;
    const random = new Prng(seed ^ 0x51ac7);
    const deployment = this.deployment = new Deployment(scheduler, options.cluster, random.fork());
    this.operator = new Operator(deployment, "operator", random.fork());
    this.programs = Array.from(
      { length: options.programs },
      (_, number) =>
        new PROGRAMS[options.workload](deployment, ledger, number, random.fork(), options),
    );
    this.readers = PARTITIONS.map((partition) => {
      const process = new ClientProcess(deployment, `reader${partition}`, random.fork());
      return new KafkaReader(process, ledger, partition, options.isCompacted);
    });
    this.injector = new TransactionInjector(deployment, ledger, this.programs);
    const groups = new Set(this.programs.flatMap(({ group }) => group ?? []));
    const watches = [...groups].map((group) => new OffsetWatch(deployment, ledger, group));
    scheduler.afterEachStep(() => {
      for (const watch of watches) watch.check();
      if (ledger.failure !== null) throw ledger.failure;
    });
  }

  override async run(): Promise<void> {
    const { deployment, ledger, programs, injector } = this;
    for (const machine of deployment.machines) machine.maxLevel = this.options.level;
    deployment.start();
    injector.schedule(this.faults);
    const started = this.startClients();
    await this.scheduler.runUntil(this.options.faultsMs);
    injector.heal();
    for (const program of programs) program.isHealed = true;
    await this.wait("the topics are created", started);
    await this.waitUntil("every program is done", () => programs.every(({ isDone }) => isDone));
    await this.waitUntil("every transaction has ended", () => this.haveAllTransactionsEnded());
    const keys: string[] = [];
    for (const partition of PARTITIONS) {
      const read = readAll(this.operator, OUTPUT, partition, ({ key }) => textOf(key!));
      keys.push(...(await this.wait("the output is read", read)).values.values());
    }
    ledger.audit(keys);
    if (ledger.failure !== null) throw ledger.failure;
  }

  override get operations(): Operations {
    const { ledger } = this;
    const aborted = ledger.count("aborted");
    return { acknowledged: ledger.count("committed"), reads: ledger.reads, aborted };
  }

  protected override describe(): string {
    return describe(this.deployment);
  }

  private async startClients(): Promise<void> {
    const { operator, ledger, options: { isCompacted, workload } } = this;
    const topic = { partitions: PARTITIONS.length, retentionBytes: 0 };
    await operator.createTopics([{ ...topic, name: INPUT }, {
      ...topic,
      name: OUTPUT,
      isCompacted,
    }]);
    if (workload === "library_copiers") {
      const producer = operator.client.producer();
      const fill = (partition: number) =>
        Array.from(
          { length: INPUT_MESSAGES },
          () => producer.send(INPUT, { partition, value: "" }),
        );
      await Promise.all(PARTITIONS.flatMap(fill));
    }
    for (const program of this.programs) program.start();
    for (const reader of this.readers) reader.run().catch((thrown) => ledger.failure ??= thrown);
  }

  /** Returns whether every partition has a leader, and no leader has an unfinished transaction. */
  private haveAllTransactionsEnded(): boolean {
    const { metadata, brokers } = this.deployment;
    const partitions = metadata?.sortedTopics().flatMap(({ partitions }) => partitions);
    return partitions?.every(({ raftGroupId }) =>
      brokers.some(({ running, broker }) => {
        const served = running ? broker?.hosting.get(raftGroupId)?.partition : undefined;
        if (!served?.replica.isLeader) return false;
        const { replica } = served;
        if (replica.appliedIndex < replica.store.lastIndex()) return false;
        if (
          served instanceof CoordinatorPartition
        ) return served.machine.transactions.unfinished.length === 0;
        return served instanceof ServedPartition &&
          [...served.machine.transactions.open].length === 0;
      })
    ) ?? false;
  }
}
