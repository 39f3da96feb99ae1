/**
 * This module simulates the queue's partitions as brokers serve them, including retention. There
 * are no managers, so every node has a replica of every partition. Committed offsets are stored by
 * coordinators, which only the mix has.
 */

import type { Clock } from "../../../base/time/clock.ts";
import { silentLogger } from "../../../base/logging/logger.ts";
import { TrilogError } from "../../../base/errors.ts";
import type { Packable } from "../../../base/encoding/msgpack.ts";
import type { Prng } from "../../../base/prng.ts";
import { BatchReader, FetchService } from "../../../broker/fetch/fetching.ts";
import { PartitionMachine } from "../../../partition/machine.ts";
import { produce } from "../../../broker/produce/producing.ts";
import { dropTrimmed, Retention } from "../../../broker/retention/retention.ts";
import { ServedPartition } from "../../../broker/served_partition.ts";
import { fetchMethod, produceMethod } from "../../../protocol/mod.ts";
import type { Method } from "../../../protocol/method.ts";
import type { StateMachine } from "../../../consensus/multiraft/state_machine.ts";
import { CommandRecorder } from "./command_watch.ts";
import type { SimOptions } from "../options.ts";
import type { SimProcess } from "../process.ts";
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

/** The server-side and client-side records of one partition. */
interface Partition {
  readonly name: string;
  readonly recorder: CommandRecorder<QueueCommand>;
  readonly observed: PartitionObservations;
  /** The cached reference model, with the number of commands from which it was built. */
  reference: { readonly commands: number; readonly reference: QueueReference } | null;
}

export class QueueSystem implements system.System {
  readonly compaction = "manual";
  private readonly partitions: Partition[];

  constructor(private readonly options: SimOptions) {
    this.partitions = [...Array(options.groups).keys()].map((at) => ({
      name: `g${at + 1}`,
      recorder: new CommandRecorder(decodeQueueCommand, nameOfCommand),
      observed: new PartitionObservations(),
      reference: null,
    }));
  }

  open(group: number): system.SystemReplica {
    const { name, recorder } = this.partitions[group];
    const machine = new PartitionMachine();
    let served: ServedPartition | null = null;
    let trusted = true;
    return {
      machine: recorder.watch(machine, () => trusted),
      markDiverged: () => trusted = false,
      serve: (environment) => {
        const { replica, clock, random } = environment;
        const identity = { raftGroupId: name, epoch: 0, topic: TOPIC, partition: group };
        const partition = new ServedPartition(identity, machine, replica, clock);
        if (this.options.isCompacted === true) partition.compaction = () => COMPACTION;
        replica.onApplied(() => dropTrimmed(partition));
        this.scheduleRetention(
          new Retention({ clock, logger: silentLogger, random }),
          group,
          partition,
          clock,
        );
        served = partition;
        return withCorruptionHandling(serve(partition, new FetchService(clock)), environment);
      },
      audit: () => {
        if (served !== null) this.auditRetained(group, served);
      },
    };
  }

  newEmptyMachine(): StateMachine {
    return new PartitionMachine();
  }

  newClient(process: SimProcess, random: Prng, cluster: system.ClusterAccess): system.SimClient {
    const { clientBehavior, isCompacted } = this.options;
    const observations = this.partitions.map(({ observed }) => observed);
    return new QueueClient(process, observations, cluster, random, clientBehavior, isCompacted);
  }

  audit(group: number): void {
    auditObservations(this.referenceOf(group), this.partitions[group].observed);
  }

  get operations(): system.Operations {
    const observations = this.partitions.map(({ observed }) => observed);
    const sent = observations.flatMap(({ sent }) => sent);
    const responses = observations.flatMap(({ produceResponses }) => produceResponses);
    const commands = this.partitions.flatMap(({ recorder }) =>
      recorder.inOrder().map((one) => one.command)
    );
    return {
      acknowledged: sent.filter(({ outcome }) => outcome === "acknowledged").length,
      reads: observations.flatMap(({ fetches }) => fetches).length,
      trims: commands.filter(({ kind }) => kind === "trim").length,
      compactions: commands.filter((one) => one.kind === "place" && one.ended !== null).length,
      duplicates: responses.filter(({ response }) => response.duplicate).length,
    };
  }

  /**
   * Runs retention periodically, as a leader does. Every second partition retains two segments, and
   * the others retain everything.
   */
  private scheduleRetention(
    retention: Retention,
    group: number,
    partition: ServedPartition,
    clock: Clock,
  ) {
    const { clients, segmentBytes } = this.options;
    const settings = (group + clients) % 2 === 0
      ? { retentionBytes: 2 * segmentBytes, retentionMs: 4_000 }
      : { retentionBytes: 0, retentionMs: 0 };
    clock.after(300, () => {
      this.recordDropped(group, partition);
      retention.maintain(partition, settings);
      this.recordDropped(group, partition);
      this.scheduleRetention(retention, group, partition, clock);
    });
  }

  /**
   * Records the start offset of a replica that may have deleted messages to free space on a full
   * disk. Such a deletion takes several steps and may finish at any time, so this method is called
   * before and after each retention check, and before the audit.
   */
  private recordDropped(group: number, partition: ServedPartition): void {
    const { observed } = this.partitions[group];
    observed.diskWasFull ||= partition.replica.diskFull;
    if (!observed.diskWasFull) return;
    observed.diskFullStartOffset = Math.max(observed.diskFullStartOffset, partition.startOffset);
  }

  /**
   * Checks that every retained message can be read from this replica, regardless of how it obtained
   * its log.
   */
  private auditRetained(group: number, partition: ServedPartition): void {
    const reference = this.referenceOf(group);
    const { machine, replica } = partition;
    const { recorder, observed } = this.partitions[group];
    const { startOffset, endOffset } = machine;
    this.recordDropped(group, partition);
    // A replica that is still catching up may not have applied the `trim` command (a deletion by
    // retention) that preceded its snapshot. A replica whose disk was full may have deleted
    // messages that the group still retains.
    const dropped = Math.min(partition.startOffset, observed.diskFullStartOffset);
    const from = Math.max(startOffset, dropped, reference.startAfter(Infinity));
    // A replica that is still catching up may lack some messages, because compaction copies the
    // surviving messages to the end of the log. Such a replica is not checked.
    const highest = recorder.inOrder().at(-1)?.index ?? 0;
    const isBehind = this.options.isCompacted === true && replica.appliedIndex < highest;
    if (isBehind && machine.lowestIndex < replica.store.firstIndex()) return;
    const retainedBatches = allBatches(partition, from);
    const start = reference.startAfter(replica.appliedIndex);
    reference.assertInvariant(
      startOffset === start,
      `a replica has the wrong start offset ${startOffset}`,
    );
    const next = reference.checkBatches(from, retainedBatches);
    reference.assertInvariant(
      next === Math.max(from, endOffset),
      `a replica with offsets ${from} to ${endOffset} lacks offset ${next}`,
    );
  }

  private referenceOf(group: number): QueueReference {
    const partition = this.partitions[group];
    const { name, recorder, reference: cached } = partition;
    if (cached?.commands === recorder.size) return cached.reference;
    const reference = new QueueReference(name);
    for (const applied of recorder.inOrder()) reference.apply(applied);
    partition.reference = { commands: recorder.size, reference };
    return reference;
  }
}

/** Returns all batches of a replica from an offset on. Throws if it reaches corrupt entries. */
function allBatches(partition: ServedPartition, from: number): readonly Uint8Array[] {
  const found: Uint8Array[] = [];
  for (let next = from;;) {
    const reader = new BatchReader(partition, next, Infinity, "all");
    reader.readAvailable();
    if (reader.nextOffset === next) return found;
    found.push(...reader.batches);
    next = reader.nextOffset;
  }
}

/**
 * Wraps a request handler so that the replica is deactivated when it finds corruption, as on a
 * broker.
 */
function withCorruptionHandling(
  serve: system.RequestHandler,
  environment: system.ReplicaEnvironment,
): system.RequestHandler {
  return async (method, params) => {
    try {
      return await serve(method, params);
    } catch (thrown) {
      if (!(thrown instanceof TrilogError) || thrown.code !== "corrupt") throw thrown;
      environment.fail(thrown);
      throw new TrilogError("unknown_group", `Cannot answer ${method}: the replica is corrupt`);
    }
  };
}

/** Returns the handler for the requests that a broker serves for one of its partitions. */
function serve(partition: ServedPartition, fetchService: FetchService): system.RequestHandler {
  const neverAborted = new AbortController().signal;
  const on = <Request, Answer>(
    method: Method<Request, Answer>,
    run: (request: Request) => Promise<Answer>,
  ): [string, (params: Packable) => Promise<Packable>] => [
    method.name,
    async (params) => method.answer.encode(await run(method.request.decode(params, method.name))),
  ];
  const methods = new Map([
    on(produceMethod, (request) => produce(partition, request)),
    on(fetchMethod, (request) => fetchService.fetch(partition, request, () => neverAborted)),
  ]);
  return async (method, params) => {
    const run = methods.get(method);
    if (run === undefined) {
      throw new TrilogError("unknown_method", `Cannot answer ${method}: no such method`);
    }
    return await run(params);
  };
}
