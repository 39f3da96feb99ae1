/**
 * This module runs real brokers on real directories, with fake managers that the test controls. The
 * clock and the network are simulated, so a leader changes only if the test causes it, however busy
 * the machine is.
 */

import { join } from "@std/path";
import { silentLogger } from "../../lib/base/logging/logger.ts";
import { toTrilogError, TrilogError } from "../../lib/base/errors.ts";
import { type Clock, sleep } from "../../lib/base/time/clock.ts";
import { Prng } from "../../lib/base/prng.ts";
import { systemClock } from "../../lib/base/time/system_clock.ts";
import type { Sockets } from "../../lib/consensus/net/socket.ts";
import { identityFrom } from "../../lib/verify/sim/deployment/machine.ts";
import { recordsOf } from "../../lib/protocol/batch/batch_reader.ts";
import { displayText } from "../../lib/base/encoding/bytes.ts";
import { Broker } from "../../lib/broker/broker.ts";
import {
  type AssignedReplica,
  type ClusterMetadata,
  COORDINATOR_PARTITIONS,
  COORDINATOR_TOPIC,
  createCoordinatorTopicMethod,
  exportGroupsMethod,
  fetchMethod,
  type FetchRequest,
  groupsImportedMethod,
  heartbeatBrokerMethod,
  type HeartbeatBrokerRequest,
  type LedPartition,
  metadataMethod,
  metadataUpdateMethod,
  type Method,
  produceMethod,
  registerBrokerMethod,
  type RegisterBrokerRequest,
  userDirectoryMethod,
  type UserRecord,
} from "../../lib/protocol/mod.ts";
import { unknownConsumersMethod } from "../../lib/protocol/registrations/manager_methods.ts";
import { coordinatorPartitionOf } from "../../lib/client/connection/coordinators.ts";
import { encodeGroupForImport } from "../../lib/manager/metadata/migrations/frozen_groups.ts";
import { clientPolicy } from "../../lib/consensus/net/handshake/handshake.ts";
import { DenoDisk } from "../../lib/consensus/storage/disks/deno_disk.ts";
import type { DiskFile } from "../../lib/consensus/storage/disks/disk.ts";
import { callMethod, serve } from "../../lib/protocol/calls.ts";
import { LOOPBACK, newClient, TestNode } from "../consensus/net/helpers.ts";
import { type Attempt, eventually, TIMEOUT_MS } from "../../tools/harness/waiting.ts";
import { serverOptions } from "../support/real_time.ts";
import { temporaryDirectory } from "../support/surroundings.ts";
import { FlowingTime } from "../support/virtual_time.ts";
import { groupOf, unlimited } from "../manager/metadata/fixture.ts";
import { ServedPartition } from "../../lib/broker/served_partition.ts";
import { SERVED_LEVEL } from "../../lib/base/levels.ts";
import { serveHttpConsumers } from "../../lib/gateways/registrations/broker_service.ts";

export const NAMES = ["b1", "b2", "b3"];
/** The partition that most tests use. */
export const TARGET = { raftGroupId: "g", epoch: 1 };
export const CLUSTER = "00000000000000c1";

/** The timeout of a call that is retried if it gets no response. */
export const ATTEMPT_MS = 2_000;

const SYNC_MS = 0.5;

/** The clock and the network that all brokers share. */
interface Environment extends Disposable {
  readonly clock: Clock;
  readonly sockets?: Sockets;
  /** Returns a new address to listen on. */
  newAddress(): string;
}

/**
 * The real clock and network. They are needed for third-party clients, for floods of requests, and
 * for decompression that the runtime does in the background.
 */
export const REAL: Environment = {
  clock: systemClock,
  newAddress: () => LOOPBACK,
  [Symbol.dispose]() {},
};

/** A real directory on a simulated device, which the test can make full or small. */
export class LimitedDisk extends DenoDisk {
  full = false;
  capacityBytes = Infinity;
  syncsFail = false;
  /** Writes to files whose names start with this prefix fail because the device is full. */
  fullFor = "";
  /** The number of writes that have failed because of `fullFor`. */
  foundFull = 0;

  /**
   * Background syncs only take time on `clock`. They sync nothing, because these tests do not
   * simulate power loss.
   */
  constructor(root: string, private readonly clock: Clock) {
    super(root);
  }

  override syncDirectories(): Promise<void> {
    return sleep(this.clock, SYNC_MS);
  }

  /** Returns the total size of all files. */
  usedBytes(path = ""): number {
    let sum = 0;
    for (const { name, isDirectory } of Deno.readDirSync(join(this.root, path))) {
      const inside = join(path, name);
      sum += isDirectory ? this.usedBytes(inside) : Deno.statSync(join(this.root, inside)).size;
    }
    return sum;
  }

  override open(path: string, mode: "read" | "write" | "create"): DiskFile {
    const file = super.open(path, mode);
    const writeAt = file.writeAt.bind(file);
    file.writeAt = (position, bytes) => {
      const grows = position + bytes.length - file.size();
      if (grows > 0 && this.usedBytes() + grows > this.capacityBytes) {
        throw new TrilogError("disk_full", `Cannot write ${path}: the device is small`);
      }
      if (this.fullFor !== "" && path.startsWith(this.fullFor)) {
        this.foundFull += 1;
        throw new TrilogError("disk_full", `Cannot write ${path}: the device is full`);
      }
      // Small writes succeed, because Raft's hard state is small and has its own reserved space.
      if (this.full && bytes.length > 256) {
        throw new TrilogError("disk_full", `Cannot write ${path}: the device is full`);
      }
      writeAt(position, bytes);
    };
    file.sync = () => sleep(this.clock, SYNC_MS);
    const syncNow = file.syncNow.bind(file);
    file.syncNow = () => {
      if (this.syncsFail) throw new TrilogError("disk_failed", `Cannot sync ${path}: a bad sector`);
      syncNow();
    };
    return file;
  }
}

type Assignment = Pick<AssignedReplica, "replicas" | "initialMembers"> & Partial<AssignedReplica>;

/**
 * Fake managers that answer registrations and heartbeats as the test specifies, and make no
 * decisions.
 */
export class FakeManagers {
  readonly node: TestNode;
  readonly registered = new Map<string, RegisterBrokerRequest>();
  readonly heartbeats = new Map<string, HeartbeatBrokerRequest>();
  /** The assignments, by Raft group id. */
  readonly assigned = new Map<string, AssignedReplica>();
  tombstones: { raftGroupId: string; epoch: number; replicaId: string }[] = [];
  superseded: string[] = [];
  version = 1;
  /** Whether the managers ignore all requests. */
  isUnresponsive = false;
  createsCoordinators = true;
  users: readonly UserRecord[] = [];
  usersVersion = 1;
  registeredConsumers = Infinity;
  /** The consumer groups that the coordinators take over from the managers. */
  groups: readonly string[] = [];

  constructor(environment: Environment) {
    const identity = { replicaId: "m1", clusterId: CLUSTER, startCounter: 2 ** 20 };
    this.node = new TestNode({ ...identity, ...environment, listen: environment.newAddress() });
    this.serve(registerBrokerMethod, (request) => {
      const old = [...this.registered.values()].find(({ id, replicaId }) =>
        id === request.id && replicaId !== request.replicaId
      );
      if (old !== undefined && !this.superseded.includes(old.replicaId)) {
        this.superseded.push(old.replicaId);
      }
      const known = this.registered.get(request.replicaId)?.address === request.address;
      this.registered.set(request.replicaId, request);
      if (!known) this.version += 1;
      return { clusterId: CLUSTER, heartbeatIntervalMs: 50 };
    });
    this.serve(heartbeatBrokerMethod, (request) => {
      this.heartbeats.set(request.replicaId, request);
      if (this.superseded.includes(request.replicaId)) {
        throw new TrilogError("superseded", "Cannot take heartbeat: the identity was replaced");
      }
      const newer = request.assignmentVersion < this.version;
      const assignments = newer ? this.assignments(request.replicaId) : null;
      return { intervalMs: 50, assignments, level: this.level, resend: false };
    });
    this.serve(unknownConsumersMethod, ({ consumers }) => ({
      consumers: consumers.filter((id) => id >= this.registeredConsumers),
    }));
    this.serve(exportGroupsMethod, ({ coordinatorPartition }) => ({
      generation: 100,
      groups: this.groups.filter((name) => coordinatorPartitionOf(name) === coordinatorPartition)
        .map(storedGroup),
      last: null,
    }));
    this.serve(groupsImportedMethod, () => ({ retentionMs: 0 }));
    this.serve(userDirectoryMethod, ({ knownVersion }) => ({
      version: this.usersVersion,
      users: knownVersion < this.usersVersion ? this.users : null,
    }));
    this.serve(metadataMethod, ({ topics }) => this.metadata(topics));
    this.serve(metadataUpdateMethod, ({ topics, knownVersion }) => ({
      metadata: knownVersion < this.version ? this.metadata(topics) : null,
    }));
    this.serve(createCoordinatorTopicMethod, () => {
      if (!this.createsCoordinators) {
        throw new TrilogError("invalid_argument", "Cannot create: test");
      }
      const replicas = [...this.registered.keys()];
      for (let partition = 0; partition < COORDINATOR_PARTITIONS; partition += 1) {
        const partitionRef = { topic: COORDINATOR_TOPIC, partition };
        this.assign(`home${partition}`, { ...partitionRef, replicas, initialMembers: replicas });
      }
      return {};
    });
  }

  private metadata(names: readonly string[] | null): ClusterMetadata {
    const { version } = this;
    const assigned = [...this.assigned.values()].sort((one, other) =>
      one.partition - other.partition
    );
    const present = [...new Set(assigned.map(({ topic }) => topic))];
    const topics = present.filter((name) => names?.includes(name) ?? name !== COORDINATOR_TOPIC)
      .map((name) => ({
        name,
        settings: unlimited,
        partitions: assigned.filter(({ topic }) => topic === name)
          .map((partition) => ({ ...partition, leader: null, leaderTerm: 0 })),
      }));
    const brokers = [...this.registered.values()].map((broker) => ({ ...broker, alive: true }));
    return { clusterId: CLUSTER, version, topics, brokers, managers: [] };
  }

  /** The feature level that is reported to the brokers. */
  level: number = SERVED_LEVEL;

  get address(): string {
    return this.node.address;
  }

  /** Sets the assignment of a partition. */
  assign(raftGroupId: string, assigned: Assignment): void {
    this.version += 1;
    this.assigned.set(raftGroupId, {
      raftGroupId,
      epoch: 1,
      topic: raftGroupId,
      partition: 0,
      bootstrap: true,
      hadDurableFiles: false,
      leaderTerm: 0,
      membershipIndex: 0,
      settings: unlimited,
      recovery: null,
      untilDone: false,
      isRestoring: false,
      maxMessageBytes: 0,
      produceOptions: null,
      compaction: null,
      ...assigned,
    });
  }

  addTombstone(raftGroupId: string, replicaId: string, epoch = 1): void {
    this.version += 1;
    this.tombstones.push({ raftGroupId, epoch, replicaId });
  }

  /**
   * Returns the leader's last report of a Raft group. If several brokers have reported it, the
   * latest term wins.
   */
  report(raftGroupId: string): LedPartition | undefined {
    return [...this.heartbeats.values()].flatMap(({ led: waitForLeader }) => waitForLeader)
      .filter((waitForLeader) => waitForLeader.raftGroupId === raftGroupId).sort((left, right) =>
        right.term - left.term
      )[0];
  }

  private assignments(replicaId: string) {
    return {
      version: this.version,
      // Every broker that has or had a replica of a partition receives its assignment.
      replicas: [...this.assigned.values()].map((assigned) => ({
        ...assigned,
        bootstrap: assigned.bootstrap && assigned.initialMembers.includes(replicaId),
        // After an unclean recovery, the log of the first replica continues.
        recovery: assigned.replicas[0] === replicaId ? assigned.recovery : null,
      })).filter(({ raftGroupId }) =>
        !this.tombstones.some((one) =>
          one.raftGroupId === raftGroupId && one.replicaId === replicaId
        )
      ),
      tombstones: this.tombstones.filter((one) => one.replicaId === replicaId),
      peers: [...this.registered.values()],
      superseded: this.superseded,
    };
  }

  private serve<Request, Reply>(
    method: Method<Request, Reply>,
    run: (request: Request) => Reply,
  ) {
    serve(this.node.rpc, method, (request) => {
      if (this.isUnresponsive) throw new TrilogError("unavailable", "Cannot answer: silent");
      return run(request);
    });
  }
}

/** Returns a group without members, in the form in which the managers pass it to a coordinator. */
function storedGroup(name: string): Uint8Array {
  return encodeGroupForImport({ ...groupOf(name, []), born: 3, generation: 5 }, null);
}

interface Running {
  readonly broker: Broker;
  readonly disk: LimitedDisk;
  fatal: unknown;
}

export class TestBrokers {
  readonly managers: FakeManagers;
  readonly clock: Clock;
  readonly rpc: ReturnType<typeof newClient>;
  private readonly identities = new Prng(1);
  private readonly root = temporaryDirectory();
  private readonly running = new Map<string, Running>();
  /**
   * The journal is disabled by default, because it would restore the data that tests remove from
   * segments.
   */
  journalBytes = 0;
  /** Is called at the moment at which a broker logs a line at level info. */
  onLog = (_message: string) => {};

  private constructor(
    private readonly segmentBytes: number,
    readonly environment: Environment,
  ) {
    this.clock = environment.clock;
    this.managers = new FakeManagers(environment);
    this.rpc = newClient({ ...environment, policy: clientPolicy("test") });
  }

  /** Starts the brokers `b1` to `b<count>`. */
  static async start(
    count: number,
    segmentBytes = 1024 * 1024,
    environment: Environment = new FlowingTime(),
  ): Promise<TestBrokers> {
    const cluster = new TestBrokers(segmentBytes, environment);
    for (let number = 1; number <= count; number += 1) cluster.start(`b${number}`);
    await cluster.until("all register", () => cluster.managers.heartbeats.size >= count);
    return cluster;
  }

  /**
   * Starts the brokers with a partition `g` that has a replica on each of them and is led by `b1`.
   */
  static async hosting(count: number, segmentBytes?: number): Promise<TestBrokers> {
    const cluster = await TestBrokers.start(count, segmentBytes);
    await cluster.host(...cluster.running.keys());
    return cluster;
  }

  /** Does the same as `eventually`, using the brokers' clock. */
  until<T>(what: string, attempt: Attempt<T>): Promise<T> {
    const time = { nowMs: () => this.clock.monotonicMs(), sleep: (ms: number) => this.run(ms) };
    return eventually(what, attempt, TIMEOUT_MS, time);
  }

  /** Lets the given time pass. */
  run(forMs: number): Promise<void> {
    return sleep(this.clock, forMs);
  }

  start(name: string, listen = this.environment.newAddress(), capacityBytes = Infinity): Running {
    const disk = new LimitedDisk(this.directory(name), this.clock);
    disk.capacityBytes = capacityBytes;
    const { sockets } = this.environment;
    const logger = {
      ...silentLogger,
      info: (message: string) => this.onLog(message),
      with: () => logger,
    };
    const broker = Broker.start({
      ...serverOptions(name),
      logger,
      clock: this.clock,
      ...(sockets && { sockets }),
      newIdentity: () => identityFrom(this.identities),
      listen,
      token: "",
      disk,
      onFatal: (error) => running.fatal = error,
      managers: [this.managers.address],
      rack: "",
      segmentBytes: this.segmentBytes,
      journalBytes: this.journalBytes,
      retentionEveryMs: 50,
      offsetCleaningEveryMs: 50,
    });
    serveHttpConsumers(broker);
    const running: Running = { broker, disk, fatal: null };
    this.running.set(name, running);
    return running;
  }

  /** Stops a broker without transferring its leaderships. */
  async kill(name: string): Promise<void> {
    const { broker } = this.get(name);
    this.running.delete(name);
    broker.process.host.stop();
    await broker.stop();
  }

  get(name: string): Running {
    return this.running.get(name)!;
  }

  directory(name: string): string {
    return join(this.root, name);
  }

  wipe(name: string): void {
    Deno.removeSync(this.directory(name), { recursive: true });
  }

  id(name: string): string {
    return this.get(name).broker.process.directory.replicaId;
  }

  ids(...names: string[]): string[] {
    return names.map((name) => this.id(name));
  }

  hosted(name: string, raftGroupId = "g") {
    return this.get(name).broker.hosting.get(raftGroupId);
  }

  partition(name: string, raftGroupId = "g") {
    const served = this.hosted(name, raftGroupId)?.partition;
    return served instanceof ServedPartition ? served : null;
  }

  /** Returns the names of the brokers that currently lead a Raft group. */
  leaders(raftGroupId = "g"): string[] {
    return [...this.running.keys()].filter((name) => {
      const replica = this.hosted(name, raftGroupId)?.partition?.replica;
      return replica?.isLeader && replica.status().readReady;
    });
  }

  async waitForLeader(by: string, raftGroupId = "g"): Promise<void> {
    await this.until(`${by} leads ${raftGroupId}`, () => this.leaders(raftGroupId).join() === by);
  }

  /** Waits until the replicas of `g` on the given brokers have this end offset. */
  async level(endOffset: number, ...names: string[]): Promise<void> {
    const has = (name: string) => this.partition(name)?.machine.endOffset === endOffset;
    await this.until(`${names} have everything`, () => names.every(has));
  }

  /**
   * Assigns a partition to the given brokers. They are also its initial members, unless `more`
   * names others.
   */
  assign(names: readonly string[], more: Partial<AssignedReplica> = {}): void {
    const replicas = this.ids(...names);
    this.managers.assign(more.raftGroupId ?? "g", { replicas, initialMembers: replicas, ...more });
  }

  /** Creates the partition `g` on the given brokers, and waits until the first one leads it. */
  async host(...names: string[]): Promise<void> {
    this.assign(names);
    await this.waitForLeader(names[0]);
  }

  /** Sends one request to a broker, and rejects if the broker refuses it. */
  async call<Request, Reply>(
    name: string,
    method: Method<Request, Reply>,
    request: Request,
    deadlineMs = TIMEOUT_MS,
  ): Promise<Reply> {
    return await callMethod(this.rpc, this.get(name).broker.address, method, request, deadlineMs);
  }

  produce(name: string, batch: Uint8Array, raftGroupId = "g", deadlineMs = TIMEOUT_MS) {
    const request = { raftGroupId, epoch: 1, batch, acks: "quorum" } as const;
    return this.call(name, produceMethod, request, deadlineMs);
  }

  /**
   * Produces a batch to the current leader, and retries until it is acknowledged. A batch with a
   * producer id is never stored twice.
   */
  async deliver(batch: Uint8Array, raftGroupId = "g"): Promise<number> {
    return await this.until("a batch is delivered", async () => {
      const [leader] = this.leaders(raftGroupId);
      if (leader === undefined) return null;
      return (await this.produce(leader, batch, raftGroupId, ATTEMPT_MS)).baseOffset!;
    });
  }

  fetch(name: string, offset: number, more: Partial<FetchRequest> = {}) {
    return this.call(name, fetchMethod, {
      ...TARGET,
      offset,
      maxBytes: 1024 * 1024,
      minBytes: 1,
      maxWaitMs: 0,
      isolation: "linearizable",
      ...more,
    });
  }

  /** Fetches all messages from `offset` on, and returns them as `OFFSET:VALUE`. */
  async messages(name: string, offset = 0): Promise<string[]> {
    const found: string[] = [];
    for (let next = offset;;) {
      const { batches, endOffset } = await this.fetch(name, next);
      for (const batch of batches) {
        for (const record of recordsOf(batch)) {
          if (record.offset >= next) found.push(`${record.offset}:${displayText(record.value!)}`);
          next = Math.max(next, record.offset + 1);
        }
      }
      if (next >= endOffset) return found;
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    using _ = this.environment;
    for (const { broker } of this.running.values()) await broker.process.stop();
    this.rpc.close();
    await this.managers.node.mux.close(100);
    for (const { fatal } of this.running.values()) if (fatal !== null) throw fatal;
  }
}

/** Returns the error code with which a call is refused. */
export function codeOf(call: Promise<unknown>): Promise<string> {
  return call.then(() => "no refusal", (thrown) => toTrilogError(thrown).code);
}
