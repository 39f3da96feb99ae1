/**
 * The queue as a simulated system: partitions as brokers serve them, with their retention. Who
 * gives brokers their partitions is left out: every group is there on every node.
 */

import type { Clock } from "../../base/clock.ts";
import { silentLogger } from "../../base/logger.ts";
import { TrilogError } from "../../base/errors.ts";
import { FIRST_LEVEL } from "../../base/levels.ts";
import type { Packable } from "../../base/msgpack.ts";
import type { Prng } from "../../base/prng.ts";
import { Fetching, Gathering } from "../../queue/broker/fetching.ts";
import { claim, commit } from "../../queue/broker/group_offsets.ts";
import { PartitionMachine } from "../../queue/partition/machine.ts";
import { Positions } from "../../queue/broker/positions.ts";
import { produce } from "../../queue/broker/producing.ts";
import { dropTrimmed, Retention } from "../../queue/broker/retention.ts";
import { ServedPartition } from "../../queue/broker/served_partition.ts";
import { claimMethod, commitMethod, fetchMethod, produceMethod } from "../../queue/protocol/mod.ts";
import type { Method } from "../../queue/protocol/method.ts";
import type { StateMachine } from "../../consensus/multiraft/state_machine.ts";
import { CommandWatch } from "./command_watch.ts";
import type { SimOptions } from "./options.ts";
import type { SimProcess } from "./process.ts";
import { auditObservations, PartitionObservations } from "./queue_audit.ts";
import {
  decodeQueueCommand,
  nameOfCommand,
  type QueueCommand,
  QueueReference,
} from "./queue_reference.ts";
import { QueueClient, TOPIC } from "./queue_client.ts";
import { COMPACTION } from "./queue_compaction.ts";
import type * as system from "./system.ts";

/** One partition on the one side of the wire and the other. */
interface Partition {
  readonly name: string;
  readonly watch: CommandWatch<QueueCommand>;
  readonly observed: PartitionObservations;
  /** As of so many commands. */
  reference: { readonly commands: number; readonly reference: QueueReference } | null;
}

export class QueueSystem implements system.System {
  readonly compaction = "manual";
  private readonly partitions: Partition[];

  constructor(private readonly options: SimOptions) {
    this.partitions = [...Array(options.groups).keys()].map((at) => ({
      name: `g${at + 1}`,
      watch: new CommandWatch(decodeQueueCommand, nameOfCommand),
      observed: new PartitionObservations(),
      reference: null,
    }));
  }

  open(group: number): system.SystemReplica {
    const { name, watch } = this.partitions[group];
    const machine = new PartitionMachine();
    let served: ServedPartition | null = null;
    let trusted = true;
    return {
      machine: watch.watch(machine, () => trusted),
      distrust: () => trusted = false,
      serve: (environment) => {
        const { replica, clock, random } = environment;
        const identity = { groupId: name, epoch: 0, topic: TOPIC, partition: group };
        const partition = new ServedPartition(identity, machine, replica, clock);
        if (this.options.isCompacted === true) partition.compaction = () => COMPACTION;
        replica.onApplied(() => dropTrimmed(partition));
        this.lookAfter(
          new Retention({ clock, logger: silentLogger, random }),
          group,
          partition,
          clock,
        );
        served = partition;
        return fencing(serve(partition, new Fetching(clock)), environment);
      },
      audit: () => {
        if (served !== null) this.auditRetained(group, served);
      },
    };
  }

  blank(): StateMachine {
    return new PartitionMachine();
  }

  newClient(process: SimProcess, random: Prng, reach: system.Reach): system.SimClient {
    const { habits, isCompacted } = this.options;
    const observations = this.partitions.map(({ observed }) => observed);
    return new QueueClient(process, observations, reach, random, habits, isCompacted);
  }

  audit(group: number): void {
    auditObservations(this.referenceOf(group), this.partitions[group].observed);
  }

  get operations(): system.Operations {
    const observations = this.partitions.map(({ observed }) => observed);
    const sent = observations.flatMap(({ sent }) => sent);
    const answers = observations.flatMap(({ answers }) => answers);
    const commands = this.partitions.flatMap(({ watch }) =>
      watch.inOrder().map((one) => one.command)
    );
    return {
      acknowledged: sent.filter(({ outcome }) => outcome === "acknowledged").length,
      reads: observations.flatMap(({ fetches }) => fetches).length,
      positions: observations.flatMap(({ positions }) => positions).length,
      trims: commands.filter(({ kind }) => kind === "trim").length,
      compactions: commands.filter((one) => one.kind === "place" && one.ended !== null).length,
      duplicates: answers.filter(({ answer }) => answer.duplicate).length,
    };
  }

  /**
   * Repeats what a leader does for retention. Every other partition keeps two segments; the rest
   * keep all.
   */
  private lookAfter(retention: Retention, group: number, partition: ServedPartition, clock: Clock) {
    const { clients, segmentBytes } = this.options;
    const settings = (group + clients) % 2 === 0
      ? { retentionBytes: 2 * segmentBytes, retentionMs: 4_000 }
      : { retentionBytes: 0, retentionMs: 0 };
    clock.after(300, () => {
      this.noteDropped(group, partition);
      retention.lookAfter(partition, settings);
      this.noteDropped(group, partition);
      this.lookAfter(retention, group, partition, clock);
    });
  }

  /**
   * What a replica has dropped to make room on a full disk. A drop is carried out in steps: what one
   * look began may have ended at the next, or at the audit.
   */
  private noteDropped(group: number, partition: ServedPartition): void {
    const { observed } = this.partitions[group];
    observed.diskWasFull ||= partition.replica.diskFull;
    if (!observed.diskWasFull) return;
    observed.droppedTo = Math.max(observed.droppedTo, partition.startOffset);
  }

  /** Every retained message can be read from this replica, however it came to its log. */
  private auditRetained(group: number, partition: ServedPartition): void {
    const reference = this.referenceOf(group);
    const { machine, replica } = partition;
    const { watch, observed } = this.partitions[group];
    const { startOffset, endOffset } = machine;
    this.noteDropped(group, partition);
    // One that still catches up may not have come to the trim after which its snapshot was sent,
    // and one whose disk was full may have dropped what the group has not let go yet.
    const dropped = Math.min(partition.startOffset, observed.droppedTo);
    const from = Math.max(startOffset, dropped, reference.startAfter(Infinity));
    // It still catches up, and has not come to the batches that a compaction has appended again.
    const highest = watch.inOrder().at(-1)?.index ?? 0;
    const isLate = this.options.isCompacted === true && replica.appliedIndex < highest;
    if (isLate && machine.lowestIndex < replica.store.firstIndex()) return;
    const kept = allBatches(partition, from);
    const start = reference.startAfter(replica.appliedIndex);
    reference.demand(startOffset === start, `a replica begins at offset ${startOffset}`);
    const next = reference.checkBatches(from, kept);
    reference.demand(
      next === Math.max(from, endOffset),
      `a replica that goes from ${from} to ${endOffset} lacks ${next}`,
    );
  }

  private referenceOf(group: number): QueueReference {
    const partition = this.partitions[group];
    const { name, watch, reference: kept } = partition;
    if (kept?.commands === watch.size) return kept.reference;
    const reference = new QueueReference(name);
    for (const noted of watch.inOrder()) reference.enter(noted);
    partition.reference = { commands: watch.size, reference };
    return reference;
  }
}

/** What a replica has from an offset on. Throws where the next entries have rotted. */
function allBatches(partition: ServedPartition, from: number): readonly Uint8Array[] {
  const found: Uint8Array[] = [];
  for (let next = from;;) {
    const gathering = new Gathering(partition, next, Infinity, "all");
    gathering.readOn();
    if (gathering.nextOffset === next) return found;
    found.push(...gathering.batches);
    next = gathering.nextOffset;
  }
}

/** A broker that finds rot while it serves ends that replica's part in its group. */
function fencing(serve: system.Serve, environment: system.ReplicaEnvironment): system.Serve {
  return async (method, params) => {
    try {
      return await serve(method, params);
    } catch (thrown) {
      if (!(thrown instanceof TrilogError) || thrown.code !== "corrupt") throw thrown;
      environment.fail(thrown);
      throw new TrilogError("unknown_group", `Cannot answer ${method}: the replica has rotted`);
    }
  };
}

/** What a broker does with requests to one of its partitions. */
function serve(partition: ServedPartition, fetching: Fetching): system.Serve {
  const never = new AbortController().signal;
  const kept = new Positions(null, () => FIRST_LEVEL).in(partition);
  const on = <Request, Answer>(
    method: Method<Request, Answer>,
    run: (request: Request) => Promise<Answer>,
  ): [string, (params: Packable) => Promise<Packable>] => [
    method.name,
    async (params) => method.answer.encode(await run(method.request.decode(params, method.name))),
  ];
  const methods = new Map([
    on(produceMethod, (request) => produce(partition, request)),
    on(fetchMethod, (request) => fetching.fetch(partition, request, () => never)),
    on(claimMethod, (request) => claim(kept, request)),
    on(commitMethod, (request) => commit(kept, request)),
  ]);
  return async (method, params) => {
    const run = methods.get(method);
    if (run === undefined) {
      throw new TrilogError("unknown_method", `Cannot answer ${method}: no such method`);
    }
    return await run(params);
  };
}
