/** This module runs the programs and the readers of the workload `transactions`. */

import { ServedPartition } from "../../../../../../broker/served_partition.ts";
import { CoordinatorPartition } from "../../../../../../coordinator/coordinator_partition.ts";
import { SESSION_TIMEOUT_MS } from "../../../../../../gateways/kafka/groups/consumers.ts";
import type { Loss } from "../../../history.ts";
import type { WorkloadPlan } from "../../../plan.ts";
import type { Session } from "../../../session.ts";
import type { ProbeAllowance, RunningWorkload } from "../../../workload.ts";
import type { MixWorld } from "../../../world.ts";
import { Sender } from "../sender.ts";
import { restartAfterLosses } from "../support.ts";
import { KafkaMember, KafkaWriter } from "./kafka_programs.ts";
import { mayUndoAbort, offsetKeyOf, TransactionLedger } from "./ledger.ts";
import { LibraryCopier, LibraryWriter } from "./library_programs.ts";
import { OffsetWatch } from "./offset_watch.ts";
import { Slot } from "./program.ts";
import { type Position, readWithKafka, readWithLibrary } from "./readers.ts";
import { INPUT, OUTPUT, PARTITIONS, type Settings } from "./settings.ts";

const PROCESSES = {
  kafka_writer: KafkaWriter,
  kafka_member: KafkaMember,
  library_writer: LibraryWriter,
  library_copier: LibraryCopier,
} as const;

export class Transactions implements RunningWorkload {
  readonly slots: readonly Slot[];
  private readonly ledger: TransactionLedger;
  private readonly input: Sender;
  private readonly positions = new Map<string, Position>();
  /** The offset of the last message of each partition, which the readers must pass. */
  private lastOffsets: readonly number[] = [];

  constructor(readonly world: MixWorld, private readonly plan: WorkloadPlan<Settings>) {
    this.ledger = new TransactionLedger(world, plan.settings.isCompacted);
    this.slots = plan.settings.programs.map((kind, number) => new Slot(kind, number));
    this.input = new Sender(world, plan.user, INPUT, "input");
  }

  setUp(): void {
    const { world, ledger, slots, plan: { user, settings } } = this;
    const groups = new Set(slots.map(({ group }) => group));
    const watches = [...groups].map((group) => new OffsetWatch(world.deployment, ledger, group));
    world.scheduler.afterEachStep(() => watches.forEach((watch) => watch.check()));
    const programs = slots.map((slot) => {
      const launch = (session: Session) => {
        new PROCESSES[slot.kind]({ world, ledger, settings, slot, session }).start();
      };
      return slot.program = world.startProgram({ name: slot.name, user, role: "producer", launch });
    });
    const needsRestart = (loss: Loss) => mayUndoAbort(loss) || loss.topic === INPUT;
    world.judge.watch(restartAfterLosses(world, programs, needsRestart));
    this.startReaders();
    world.atHealing(() => slots.forEach((slot) => slot.wanted = 0));
  }

  /** Asks a program for transactions. Copiers get input instead. */
  request(number: number, count: number) {
    const slot = this.slots[number];
    return slot.kind === "library_copier" ? this.input.sendMany(2 * count) : slot.request(count);
  }

  async probe(): Promise<void> {
    const { world, slots } = this;
    await Promise.all(
      Map.groupBy(slots, ({ group }) => group).values().map(async (members) => {
        const commits = () => members.reduce((sum, { commits }) => sum + commits, 0);
        for (const before = commits(); commits() === before; await world.sleep(500)) {
          for (const { number, wanted } of members) if (wanted === 0) await this.request(number, 1);
        }
        for (const slot of members) slot.wanted = 0;
      }),
    );
    this.lastOffsets = await this.readOutput();
  }

  /** A killed member keeps its partitions until its session expires, as it does in Kafka. */
  probeAllowance(): ProbeAllowance | null {
    const hasKilledMember = this.slots.some(({ kind, processes }) =>
      kind === "kafka_member" && processes.some(({ context }) => !context.session.process.alive)
    );
    return hasKilledMember ? { excuse: "killed_member", ms: SESSION_TIMEOUT_MS } : null;
  }

  pending(): string[] {
    const busy = this.slots.flatMap(({ processes }) => processes)
      .filter(({ running, context: { session } }) => running > 0 && session.process.alive);
    const behind = [...this.positions]
      .filter(([, position]) => this.lastOffsets.some((last, at) => position(at) <= last));
    return [
      ...busy.map(({ context: { slot } }) => `${slot.name} has not ended its transaction`),
      ...behind.map(([name]) => `${name} has not reached the end of ${OUTPUT}`),
      ...this.uncopiedInput(),
      ...this.unfinishedOnServers(),
    ];
  }

  async audit(): Promise<void> {
    await this.readOutput();
    this.ledger.audit();
  }

  private startReaders(): void {
    const { world, ledger, plan: { user, settings: { isCompacted } } } = this;
    const readers = Object.entries({ reader: readWithLibrary, "kafka-reader": readWithKafka })
      .map(([name, read]) => {
        const launch = (session: Session) => {
          this.positions.set(name, read(world, ledger, session, isCompacted));
        };
        return world.startProgram({ name, user, role: "consumer", launch });
      });
    const isDeletion = ({ topic, excuse }: Loss) => topic === OUTPUT && excuse === "deleted_topic";
    world.judge.watch(restartAfterLosses(world, readers, isDeletion));
  }

  /** Resolves with the offset of the last message of each partition, or -1 if it has none. */
  private async readOutput(): Promise<number[]> {
    const { world: { operator }, ledger } = this;
    const partitions = await operator.readTopic(
      OUTPUT,
      ({ offset, value }, partition) => ledger.recordRead(partition, offset, value),
    );
    return PARTITIONS.map((at) => Math.max(-1, ...partitions[at].values.keys()));
  }

  private uncopiedInput(): string[] {
    const { world: { messages }, ledger } = this;
    if (this.world.judge.accepts(ledger.excuseForOffsets)) return [];
    return messages.sentTo(INPUT).filter((message) => {
      const { partition = 0, offset = -1 } = message.address ?? {};
      const committed = ledger.offsets.get(offsetKeyOf("copiers", partition)) ?? 0;
      return offset >= committed && !this.world.judge.accepts(messages.excuseForLoss(message));
    }).map(({ id }) => `the input ${id} has not been copied`);
  }

  private unfinishedOnServers(): string[] {
    return this.world.deployment.runningBrokers.flatMap(({ hosting }) => [...hosting.served()])
      .filter((served) => {
        if (!served.replica.isLeader) return false;
        if (served instanceof CoordinatorPartition) {
          return served.machine.transactions.unfinished.length > 0;
        }
        return served instanceof ServedPartition &&
          [...served.machine.transactions.open].length > 0;
      })
      .map(({ topic, partition }) => `${topic}/${partition} has an unfinished transaction`);
  }
}
