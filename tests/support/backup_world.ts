/**
 * This module provides a cluster on virtual time, with the operations that the backup and restore
 * tests share.
 */

import { textOf } from "../../lib/base/encoding/bytes.ts";
import { HIGHEST_LEVEL } from "../../lib/base/levels.ts";
import { Client } from "../../lib/client/client.ts";
import * as protocol from "../../lib/protocol/mod.ts";
import { backUp, type BackupOptions } from "../../lib/cli/backup/backup.ts";
import { BackupWriter } from "../../lib/cli/backup/backup_file.ts";
import { BACKUP_LIMITS, type BackupLimits } from "../../lib/cli/backup/backup_source.ts";
import {
  checkRestorable,
  checkSummary,
  RESTORE_LIMITS,
} from "../../lib/cli/backup/restore_plan.ts";
import { ResumableRestore } from "../../lib/cli/backup/restore_resumable.ts";
import { ClientProcess, readAll } from "../../lib/verify/sim/deployment/clients.ts";
import { identityFrom } from "../../lib/verify/sim/deployment/machine.ts";
import type { DeploymentOptions } from "../../lib/verify/sim/deployment/options.ts";
import { temporaryFile } from "./surroundings.ts";
import { VirtualCluster } from "./virtual_cluster.ts";
import { ServedPartition } from "../../lib/broker/served_partition.ts";
import { selectForCluster } from "../../lib/cli/backup/restore_only.ts";
import { readSummary, type RestoreScope } from "../../lib/cli/backup/restore_summary.ts";
import { TrilogError } from "../../lib/base/errors.ts";
import { rejectsWith } from "./refusals.ts";

export const ONE_SERVER = { managers: 1, brokers: 1 };
export const DEADLINE_MS = 20_000;
export const PASSWORD = "a password of the tests";

/** The settings of a topic that is compacted as often as possible. */
export const EAGER_COMPACTION = {
  "cleanup.policy": "compact",
  "delete.retention.ms": "1",
  "max.compaction.lag.ms": "1000",
};

export interface TopicShape {
  readonly partitions?: number;
  readonly retentionBytes?: number;
  readonly retentionMs?: number;
  readonly options?: Readonly<Record<string, string>>;
}

export interface BackupSettings
  extends Partial<Pick<BackupOptions, "withData" | "maxLevel" | "isRoutine" | "withoutMessages">> {
  readonly limits?: Partial<BackupLimits>;
  /** Called after each batch that is copied. */
  readonly onBatch?: (program: Program) => void;
}

export type Program = Pick<ClientProcess, "process" | "clock" | "client">;

export class World {
  /** The user as whom new programs log in, or null while the cluster has no users. */
  user: string | null = null;
  private mainProgram: Program;
  private programs = 0;

  private constructor(readonly cluster: VirtualCluster) {
    this.mainProgram = cluster.program;
  }

  static async start(
    seed: number,
    options: Partial<DeploymentOptions> = {},
    level = HIGHEST_LEVEL,
  ): Promise<World> {
    const cluster = await VirtualCluster.start(seed, { retentionEveryMs: 200, ...options }, level);
    return new World(cluster);
  }

  get client(): Client {
    return this.mainProgram.client;
  }

  settle<T>(promise: Promise<T>): Promise<T> {
    return this.cluster.settle(promise, 300_000);
  }

  logIn(user: string): void {
    this.user = user;
    this.mainProgram = this.newProgram();
  }

  newProgram(name = `tool${this.programs + 1}`): Program {
    const { deployment } = this.cluster;
    const random = this.cluster.random.fork();
    const plain = new ClientProcess(deployment, `tool${++this.programs}`, random, { name });
    if (this.user === null) return plain;
    const { process, clock, sockets } = plain;
    const client = Client.unconnected({
      bootstrap: deployment.peers.map(({ address }) => address),
      name,
      user: this.user,
      password: PASSWORD,
      newRequestId: () => identityFrom(random),
      random: random.fork(),
      clock,
      sockets,
    });
    return { process, clock, client };
  }

  ask<Request, Reply>(method: protocol.Method<Request, Reply>, request: Request) {
    return this.settle(this.client.managers.request(method, request, DEADLINE_MS));
  }

  async createTopic(name: string, shape: TopicShape = {}): Promise<void> {
    const { partitions = 1, retentionBytes = 0, retentionMs = 0 } = shape;
    await this.ask(protocol.createConfiguredTopicMethod, {
      requestId: this.client.newRequestId(),
      name,
      partitions,
      settings: { retentionBytes, retentionMs },
      options: Object.entries(shape.options ?? {}).map(([name, value]) => ({ name, value })),
    });
  }

  /** Sends each message in a batch of its own. `KEY=VALUE` has a key, and `KEY=` is a tombstone. */
  async produce(topic: string, ...messages: readonly string[]): Promise<void> {
    const producer = this.client.producer();
    for (const text of messages) {
      const [key, value] = text.includes("=") ? text.split("=") : [null, text];
      await this.settle(producer.send(topic, { key, value: value || null, partition: 0 }));
    }
    await this.settle(producer.stop());
  }

  /** Returns the committed messages of a partition as `KEY=VALUE` or `VALUE`, by offset. */
  read(topic: string, partition = 0) {
    return this.settle(
      readAll(this.mainProgram as ClientProcess, topic, partition, ({ key, value }) => {
        return `${key === null ? "" : `${textOf(key)}=`}${value === null ? "" : textOf(value)}`;
      }),
    );
  }

  async values(topic: string, partition = 0): Promise<string[]> {
    return [...(await this.read(topic, partition)).values.values()];
  }

  /** Commits an offset as a Kafka client without a subscription does. */
  async commit(group: string, topic: string, offset: number, metadata: string | null = null) {
    const requestId = this.client.newRequestId();
    const reserved = await this.ask(protocol.reserveGenerationMethod, { requestId, group, topic });
    const kept = { ...reserved, group, offset, metadata, member: "", leaderEpoch: null };
    const bounds = { deadlineMs: DEADLINE_MS };
    await this.settle(
      this.client.partitionRequest(topic, 0, protocol.storeOffsetMethod, kept, bounds),
    );
  }

  async committed(group: string, topic: string, partition = 0) {
    const request = { group, born: 0, generation: null };
    const bounds = { deadlineMs: DEADLINE_MS };
    const { offset, metadata } = await this.settle(
      this.client.partitionRequest(topic, partition, protocol.storedOffsetMethod, request, bounds),
    );
    return { offset, metadata };
  }

  /** Starts a backup in a process of its own. */
  startBackup({ limits, onBatch, withData = true, ...options }: BackupSettings = {}) {
    const program = this.newProgram();
    const file = temporaryFile("cluster.backup");
    const writer = new BackupWriter(file, false);
    const warnings: string[] = [];
    const done = backUp(program.client, writer, {
      withData,
      ...options,
      limits: { ...BACKUP_LIMITS, ...limits },
      progress: { add: () => onBatch?.(program) },
      warn: (text) => void warnings.push(text),
    }).finally(() => writer.abandon());
    done.catch(() => {});
    return { ...program, file, warnings, done, writer };
  }

  async backUp(settings: BackupSettings = {}): Promise<string> {
    const { file, done } = this.startBackup(settings);
    await this.settle(done);
    return file;
  }

  /** Takes a backup and returns its warnings. */
  async warningsOfBackup(settings: BackupSettings = {}): Promise<string[]> {
    const { warnings, done } = this.startBackup(settings);
    await this.settle(done);
    return warnings;
  }

  /** Starts a restore in a process of its own. */
  startRestore(file: string, sizes = RESTORE_LIMITS, onStep = (_: Program) => {}) {
    const program = this.newProgram(protocol.RESTORE_CLIENT_NAME);
    const progress = { add: () => onStep(program) };
    const backup = checkRestorable(file, sizes);
    const restore = new ResumableRestore(program.client, backup, progress, sizes);
    const done = restore.run();
    done.catch(() => {});
    return { ...program, restore, done };
  }

  /** Restores a file as the command does with these flags. */
  async restore(
    file: string,
    scope: RestoreScope = {},
    program = this.newProgram(protocol.RESTORE_CLIENT_NAME),
  ): Promise<string[]> {
    const { client } = program;
    const whole = {
      ...readSummary(file),
      isRehearsal: scope.isRehearsal,
      keepsAges: scope.keepsAges,
      acceptsLoss: scope.acceptsLoss,
    };
    const summary = scope.only
      ? await this.settle(selectForCluster(client, whole, scope.only))
      : whole;
    const restore = new ResumableRestore(client, checkSummary(summary), { add() {} });
    await this.settle(restore.run().then(() => restore.endRestore()));
    return restore.warnings;
  }

  /** Runs a restore that fails at its first request with the method `name` to a partition. */
  async interruptRestore(file: string, name: string, scope: RestoreScope = {}): Promise<void> {
    const program = this.newProgram(protocol.RESTORE_CLIENT_NAME);
    beforeRequests(program, (method) => {
      if (method === name) throw new TrilogError("cancelled", "interrupted");
    });
    await rejectsWith("cancelled", () => this.restore(file, scope, program));
  }

  /** Replaces the cluster with an empty one at the same addresses. */
  async burn(startsClosed = false): Promise<void> {
    this.cluster.deployment.replaceCluster(1_000, startsClosed);
    await this.cluster.run(5_000);
    this.mainProgram = this.newProgram();
  }

  /** Starts a new cluster and restores a file into it. */
  static async restored(file: string, level = HIGHEST_LEVEL): Promise<World> {
    const world = await World.start(99, {}, level);
    await world.settle(world.startRestore(file).done);
    return world;
  }

  /** Returns the offset at which a partition that ended at `offset` continues after the latest restore. */
  jumped(offset: number): number {
    return protocol.movedToRange(offset, this.cluster.deployment.metadata!.offsetRange);
  }

  /** Returns the running broker that leads a partition, and its replica of the partition. */
  leaderOf(topic: string, partition = 0) {
    for (const machine of this.cluster.deployment.brokers) {
      const served = machine.running ? machine.broker?.servedReplica(topic, partition) : undefined;
      if (served instanceof ServedPartition && served.replica.isLeader) return { machine, served };
    }
    return null;
  }
}

/** Returns the last value of each key in `KEY=VALUE` messages. A tombstone removes its key. */
export function tableOf(messages: Iterable<string>): Record<string, string> {
  const last = new Map([...messages].map((text) => text.split("=") as [string, string]));
  return Object.fromEntries([...last].filter(([, value]) => value !== ""));
}

/** Calls `hook` before each request that a program sends to a partition. */
export function beforeRequests(
  { client }: Program,
  hook: (method: string, topic: string) => unknown,
) {
  const send = client.partitionRequest.bind(client);
  client.partitionRequest = async (topic, partition, method, ...rest) => {
    await hook(method.name, topic);
    return await send(topic, partition, method, ...rest);
  };
}
