/**
 * Real brokers on real directories, under managers that obey a test. Time and network are the
 * simulator's: a leader changes only where a test gives it a reason, however busy the machine is.
 */

import { join } from "@std/path";
import { toTrilogError, TrilogError } from "../../../lib/base/errors.ts";
import { type Clock, sleep } from "../../../lib/base/clock.ts";
import { Prng } from "../../../lib/base/prng.ts";
import { systemClock } from "../../../lib/base/system_clock.ts";
import type { Sockets } from "../../../lib/consensus/net/socket.ts";
import { identityFrom } from "../../../lib/tools/sim/deployment/machine.ts";
import { recordsOf } from "../../../lib/queue/batch/batch_reader.ts";
import { displayText } from "../../../lib/base/bytes.ts";
import { Broker } from "../../../lib/queue/broker/broker.ts";
import {
  type AssignedReplica,
  type ClusterMetadata,
  deletedGroupsMethod,
  fetchMethod,
  type FetchRequest,
  heartbeatBrokerMethod,
  type HeartbeatBrokerRequest,
  HOMES,
  HOMES_TOPIC,
  keptGroupsMethod,
  type LedPartition,
  metadataMethod,
  metadataUpdateMethod,
  type Method,
  openHomesMethod,
  produceMethod,
  registerBrokerMethod,
  type RegisterBrokerRequest,
  takenGroupsMethod,
  unknownConsumersMethod,
  userDirectoryMethod,
  type UserRecord,
} from "../../../lib/queue/protocol/mod.ts";
import { homeOf } from "../../../lib/queue/client/homes.ts";
import { encodeForEntry } from "../../../lib/queue/metadata/moved_groups.ts";
import { clientPolicy } from "../../../lib/consensus/net/handshake.ts";
import { DenoDisk } from "../../../lib/consensus/storage/deno_disk.ts";
import type { DiskFile } from "../../../lib/consensus/storage/disk.ts";
import { askMethod, serve } from "../../../lib/queue/protocol/calls.ts";
import { LOOPBACK, newClient, TestNode } from "../../consensus/net/helpers.ts";
import { type Attempt, eventually, PATIENCE_MS } from "../../e2e/waiting.ts";
import { serverOptions } from "../../real_time.ts";
import { temporaryDirectory } from "../../surroundings.ts";
import { FlowingTime } from "../../virtual_time.ts";
import { groupOf, unlimited } from "../metadata/fixture.ts";

export const NAMES = ["b1", "b2", "b3"];
/** The partition that most tests have. */
export const TARGET = { groupId: "g", epoch: 1 };
export const CLUSTER = "00000000000000c1";

/** For a call that is made again where it gets no answer. */
export const ATTEMPT_MS = 2_000;

const SYNC_MS = 0.5;

/** Clock and network of all brokers. */
interface Surroundings extends Disposable {
  readonly clock: Clock;
  readonly sockets?: Sockets;
  /** To listen on. */
  newAddress(): string;
}

/** For other projects' clients, floods, and what the runtime unpacks in the background. */
export const REAL: Surroundings = {
  clock: systemClock,
  newAddress: () => LOOPBACK,
  [Symbol.dispose]() {},
};

/** A real directory whose device is full when a test says so, or small. */
export class TightDisk extends DenoDisk {
  full = false;
  capacityBytes = Infinity;
  syncsFail = false;
  /** Files whose names begin so find the device full. */
  fullFor = "";
  /** How often they did. */
  foundFull = 0;

  /** Syncs in the background take the time of `clock`, and nothing else: no power fails here. */
  constructor(root: string, private readonly clock: Clock) {
    super(root);
  }

  override syncDirectories(): Promise<void> {
    return sleep(this.clock, SYNC_MS);
  }

  /** Bytes of all files. */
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
      // Hard states are small, and have a reserve of their own.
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

type Wanted = Pick<AssignedReplica, "replicas" | "founders"> & Partial<AssignedReplica>;

/** Answers registrations and heartbeats as a test asks; decides nothing by itself. */
export class ObedientManagers {
  readonly node: TestNode;
  readonly registered = new Map<string, RegisterBrokerRequest>();
  readonly heartbeats = new Map<string, HeartbeatBrokerRequest>();
  /** By group id. */
  readonly wanted = new Map<string, AssignedReplica>();
  tombstones: { groupId: string; epoch: number; replicaId: string }[] = [];
  superseded: string[] = [];
  version = 1;
  /** Answers no request. */
  silent = false;
  users: readonly UserRecord[] = [];
  usersVersion = 1;
  nextGeneration = Infinity;
  registeredConsumers = Infinity;
  /** Consumer groups that homes take over. */
  groups: readonly string[] = [];
  /** Consumer groups that were deleted, and below which generation. */
  readonly deletedGroups = new Map<string, number>();

  constructor(surroundings: Surroundings) {
    const identity = { replicaId: "m1", clusterId: CLUSTER, startCounter: 2 ** 20 };
    this.node = new TestNode({ ...identity, ...surroundings, listen: surroundings.newAddress() });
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
    this.serve(deletedGroupsMethod, ({ groups }) => ({
      invented: groups.filter(({ generation }) => generation >= this.nextGeneration),
      groups: groups.flatMap(({ group, generation }) => {
        const below = this.deletedGroups.get(group) ?? 0;
        return generation < below ? [{ group, below }] : [];
      }),
    }));
    this.serve(keptGroupsMethod, ({ home }) => ({
      generation: 100,
      groups: this.groups.filter((name) => homeOf(name) === home).map(storedGroup),
      last: null,
    }));
    this.serve(takenGroupsMethod, () => ({ retentionMs: 0 }));
    this.serve(userDirectoryMethod, ({ knownVersion }) => ({
      version: this.usersVersion,
      users: knownVersion < this.usersVersion ? this.users : null,
    }));
    this.serve(metadataMethod, ({ topics }) => this.metadata(topics));
    this.serve(metadataUpdateMethod, ({ topics, knownVersion }) => ({
      metadata: knownVersion < this.version ? this.metadata(topics) : null,
    }));
    this.serve(openHomesMethod, () => {
      const replicas = [...this.registered.keys()];
      for (let partition = 0; partition < HOMES; partition += 1) {
        const place = { topic: HOMES_TOPIC, partition };
        this.want(`home${partition}`, { ...place, replicas, founders: replicas });
      }
      return {};
    });
  }

  private metadata(names: readonly string[] | null): ClusterMetadata {
    const { version } = this;
    const wanted = [...this.wanted.values()].sort((one, other) => one.partition - other.partition);
    const present = [...new Set(wanted.map(({ topic }) => topic))];
    const topics = present.filter((name) => names?.includes(name) ?? name !== HOMES_TOPIC)
      .map((name) => ({
        name,
        settings: unlimited,
        partitions: wanted.filter(({ topic }) => topic === name)
          .map((partition) => ({ ...partition, leader: null, leaderTerm: 0 })),
      }));
    const brokers = [...this.registered.values()].map((broker) => ({ ...broker, alive: true }));
    return { clusterId: CLUSTER, version, topics, brokers, managers: [] };
  }

  /** What brokers are told. */
  level = 1;

  get address(): string {
    return this.node.address;
  }

  /** Wants a partition so from now on. */
  want(groupId: string, wanted: Wanted): void {
    this.version += 1;
    this.wanted.set(groupId, {
      groupId,
      epoch: 1,
      topic: groupId,
      partition: 0,
      bootstrap: true,
      begun: false,
      leaderTerm: 0,
      membershipIndex: 0,
      settings: unlimited,
      recovery: null,
      untilDone: false,
      isRestoring: false,
      compaction: null,
      ...wanted,
    });
  }

  bury(groupId: string, replicaId: string, epoch = 1): void {
    this.version += 1;
    this.tombstones.push({ groupId, epoch, replicaId });
  }

  /** What the leader last reported of a group; of several, the one of the latest term. */
  report(groupId: string): LedPartition | undefined {
    return [...this.heartbeats.values()].flatMap(({ led }) => led)
      .filter((led) => led.groupId === groupId).sort((left, right) => right.term - left.term)[0];
  }

  private assignments(replicaId: string) {
    return {
      version: this.version,
      // All brokers that have, or had, a replica of a partition hear of it.
      replicas: [...this.wanted.values()].map((wanted) => ({
        ...wanted,
        bootstrap: wanted.bootstrap && wanted.founders.includes(replicaId),
        // The first one's log goes on after a recovery.
        recovery: wanted.replicas[0] === replicaId ? wanted.recovery : null,
      })).filter(({ groupId }) =>
        !this.tombstones.some((one) => one.groupId === groupId && one.replicaId === replicaId)
      ),
      tombstones: this.tombstones.filter((one) => one.replicaId === replicaId),
      peers: [...this.registered.values()],
      superseded: this.superseded,
    };
  }

  private serve<Request, Answer>(method: Method<Request, Answer>, run: (asked: Request) => Answer) {
    serve(this.node.rpc, method, (request) => {
      if (this.silent) throw new TrilogError("unavailable", "Cannot answer: silent");
      return run(request);
    });
  }
}

/** A group without members, as managers hand it over. */
function storedGroup(name: string): Uint8Array {
  return encodeForEntry({ ...groupOf(name, []), born: 3, generation: 5 }, null);
}

interface Running {
  readonly broker: Broker;
  readonly disk: TightDisk;
  fatal: unknown;
}

export class TestBrokers {
  readonly managers: ObedientManagers;
  readonly clock: Clock;
  readonly rpc: ReturnType<typeof newClient>;
  private readonly identities = new Prng(1);
  private readonly root = temporaryDirectory();
  private readonly running = new Map<string, Running>();
  /** None by default: a journal puts back what tests take away from segments. */
  journalBytes = 0;

  private constructor(
    private readonly segmentBytes: number,
    readonly surroundings: Surroundings,
  ) {
    this.clock = surroundings.clock;
    this.managers = new ObedientManagers(surroundings);
    this.rpc = newClient({ ...surroundings, policy: clientPolicy("test") });
  }

  /** Brokers `b1` to `b<count>`. */
  static async start(
    count: number,
    segmentBytes = 1024 * 1024,
    surroundings: Surroundings = new FlowingTime(),
  ): Promise<TestBrokers> {
    const cluster = new TestBrokers(segmentBytes, surroundings);
    for (let number = 1; number <= count; number += 1) cluster.start(`b${number}`);
    await cluster.until("all register", () => cluster.managers.heartbeats.size >= count);
    return cluster;
  }

  /** The same, with a partition `g` on all of them that `b1` leads. */
  static async hosting(count: number, segmentBytes?: number): Promise<TestBrokers> {
    const cluster = await TestBrokers.start(count, segmentBytes);
    await cluster.host(...cluster.running.keys());
    return cluster;
  }

  /** As `eventually`, on the brokers' time. */
  until<T>(what: string, attempt: Attempt<T>): Promise<T> {
    const time = { nowMs: () => this.clock.monotonicMs(), sleep: (ms: number) => this.run(ms) };
    return eventually(what, attempt, PATIENCE_MS, time);
  }

  /** Lets time pass. */
  run(forMs: number): Promise<void> {
    return sleep(this.clock, forMs);
  }

  start(name: string, listen = this.surroundings.newAddress(), capacityBytes = Infinity): Running {
    const disk = new TightDisk(this.directory(name), this.clock);
    disk.capacityBytes = capacityBytes;
    const { sockets } = this.surroundings;
    const broker = Broker.start({
      ...serverOptions(name),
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
    const running: Running = { broker, disk, fatal: null };
    this.running.set(name, running);
    return running;
  }

  /** Ends a broker without handing anything over. */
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

  hosted(name: string, groupId = "g") {
    return this.get(name).broker.hosting.get(groupId);
  }

  partition(name: string, groupId = "g") {
    return this.hosted(name, groupId)?.partition ?? null;
  }

  /** Names of the brokers that lead a group just now. */
  leaders(groupId = "g"): string[] {
    return [...this.running.keys()].filter((name) => {
      const replica = this.partition(name, groupId)?.replica;
      return replica?.isLeader && replica.status().readReady;
    });
  }

  async led(by: string, groupId = "g"): Promise<void> {
    await this.until(`${by} leads ${groupId}`, () => this.leaders(groupId).join() === by);
  }

  /** Waits until the replicas of `g` on these brokers end at this offset. */
  async level(endOffset: number, ...names: string[]): Promise<void> {
    const has = (name: string) => this.partition(name)?.machine.endOffset === endOffset;
    await this.until(`${names} have everything`, () => names.every(has));
  }

  /** The managers want a partition on these brokers, who found it unless `more` names others. */
  want(names: readonly string[], more: Partial<AssignedReplica> = {}): void {
    const replicas = this.ids(...names);
    this.managers.want(more.groupId ?? "g", { replicas, founders: replicas, ...more });
  }

  /** One partition `g` with replicas on these brokers, led by the first. */
  async host(...names: string[]): Promise<void> {
    this.want(names);
    await this.led(names[0]);
  }

  /** One call to a broker; rejects with the refusal. */
  async call<Request, Answer>(
    name: string,
    method: Method<Request, Answer>,
    request: Request,
    deadlineMs = PATIENCE_MS,
  ): Promise<Answer> {
    return await askMethod(this.rpc, this.get(name).broker.address, method, request, deadlineMs);
  }

  produce(name: string, batch: Uint8Array, groupId = "g", deadlineMs = PATIENCE_MS) {
    const request = { groupId, epoch: 1, batch, acks: "quorum" } as const;
    return this.call(name, produceMethod, request, deadlineMs);
  }

  /** Produces to the present leader until it is acknowledged; a batch with a producer is never doubled. */
  async deliver(batch: Uint8Array, groupId = "g"): Promise<number> {
    return await this.until("a batch is delivered", async () => {
      const [leader] = this.leaders(groupId);
      if (leader === undefined) return null;
      return (await this.produce(leader, batch, groupId, ATTEMPT_MS)).baseOffset!;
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

  /** All messages from `offset` on as the leader hands them out, as `OFFSET:VALUE`. */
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
    using _ = this.surroundings;
    for (const { broker } of this.running.values()) await broker.process.stop();
    this.rpc.close();
    await this.managers.node.mux.close(100);
    for (const { fatal } of this.running.values()) if (fatal !== null) throw fatal;
  }
}

/** The code that a call is refused with. */
export function codeOf(call: Promise<unknown>): Promise<string> {
  return call.then(() => "no refusal", (thrown) => toTrilogError(thrown).code);
}
