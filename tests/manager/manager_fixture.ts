/**
 * This module provides three managers with instant replication, so that every manager applies each
 * command at once.
 */

import { HIGHEST_LEVEL } from "../../lib/base/levels.ts";
import { ClusterTime } from "../../lib/consensus/multiraft/time/cluster_time.ts";
import { sleep } from "../../lib/base/time/clock.ts";
import { TrilogError } from "../../lib/base/errors.ts";
import { silentLogger } from "../../lib/base/logging/logger.ts";
import { pack, unpack } from "../../lib/base/encoding/msgpack.ts";
import {
  type ClusterStatus,
  clusterStatusMethod,
  createTopicMethod,
  heartbeatBrokerMethod,
  type HeartbeatBrokerRequest,
  type Method,
  registerBrokerMethod,
} from "../../lib/protocol/mod.ts";
import type { Principal } from "../../lib/consensus/net/handshake/credentials.ts";
import type { ManagerNode } from "../../lib/manager/leadership.ts";
import { Manager } from "../../lib/manager/manager.ts";
import { MetadataMachine } from "../../lib/manager/metadata/machine.ts";
import type { MetadataView } from "../../lib/manager/metadata/state.ts";
import type { ReplicaMoveSettings } from "../../lib/manager/replica_mover.ts";
import type { Call, Handler } from "../../lib/consensus/net/rpc.ts";
import type { NodeStatus } from "../../lib/consensus/node/protocol.ts";
import { VirtualClock } from "../support/virtual_time.ts";
import { unlimited } from "./metadata/fixture.ts";
import { InstantCoordinators } from "./instant_coordinators.ts";
import { MANAGER_EXTENSIONS } from "../../lib/server/manager_extensions.ts";

export const second = 1000;
const names = ["m1", "m2", "m3"];

interface Server {
  readonly machine: MetadataMachine;
  readonly manager: Manager;
  readonly handlers: Map<string, Handler>;
}

export class Managers {
  readonly clock = new VirtualClock();
  readonly servers = new Map<string, Server>();
  leader: string | null = "m1";
  /** The authenticated identity of callers. */
  principal: Principal = { kind: "peer" };
  term = 1;
  /** The feature level at which commands are applied. */
  level = HIGHEST_LEVEL;
  /** Whether the leader's no-op is committed. */
  readReady = true;
  /** Whether the leader still reaches a majority. */
  quorum = true;
  /** The membership changes of managers that were executed. */
  readonly changed: string[] = [];
  /** The time that a command takes to commit, in milliseconds. */
  replicationMs = 0;
  /** The commands that were proposed, as text in which their names can be found. */
  readonly commands: string[] = [];
  /** The size of the largest command so far, in bytes. */
  longestCommand = 0;
  /** How far the log's timestamps are ahead of the clock. */
  logTimeAheadMs = 0;
  /** The abort signal of subsequent calls, or null if their callers never disconnect. */
  signal: AbortSignal | null = null;
  /** The name of a manager that applies commands only when it has to pass a read barrier. */
  lagging: string | null = null;
  /** The coordinator partitions. */
  readonly coordinatorPartitions: InstantCoordinators | null;
  private readonly unapplied: (() => void)[] = [];
  private index = 0;

  constructor(
    liveness = { intervalMs: second, timeToDeadMs: 10 * second },
    maintenance?: ReplicaMoveSettings,
    groupRetentionMs = 0,
    hasHomes = false,
  ) {
    this.coordinatorPartitions = hasHomes ? new InstantCoordinators(this) : null;
    for (const name of names) {
      const machine = new MetadataMachine();
      const handlers = new Map<string, Handler>();
      const manager = new Manager({
        node: this.node(name, machine),
        machine,
        rpc: {
          handle: (method, handler) => void handlers.set(method, handler),
          handler: (method) => handlers.get(method)!,
        },
        clock: this.clock,
        logger: silentLogger,
        liveness,
        groupRetentionMs,
        extensions: MANAGER_EXTENSIONS,
        ...(maintenance === undefined ? {} : { maintenance }),
        ...(this.coordinatorPartitions === null ? {} : { homes: this.coordinatorPartitions }),
      });
      this.servers.set(name, { machine, manager, handlers });
    }
  }

  get state(): MetadataView {
    return this.servers.get("m1")!.machine.state;
  }

  get gate() {
    return this.servers.get("m1")!.manager["gate"];
  }

  /** Sends a request as a broker does, whoever the test's caller is. */
  callAsPeer<Request, Reply>(method: Method<Request, Reply>, request: Request): Promise<Reply> {
    return this.call(method, request, undefined, { kind: "peer" });
  }

  /** Advances the clock and runs all timers that become due. */
  async advance(durationMs: number): Promise<void> {
    await this.clock.settle(sleep(this.clock, durationMs));
  }

  elect(name: string | null): void {
    this.leader = name;
    this.term += 1;
  }

  /**
   * Sends a request to a manager (the leader by default), encoding and decoding it as the network
   * would.
   */
  async call<Request, Reply>(
    method: Method<Request, Reply>,
    request: Request,
    name: string = this.leader ?? "m1",
    principal: Principal = this.principal,
  ): Promise<Reply> {
    const call = {
      deadlineMs: 30 * second,
      method: method.name,
      principal,
      from: "test:1",
      signal: this.signal ?? new AbortController().signal,
    } as Call;
    const handler = this.servers.get(name)!.handlers.get(method.name)!;
    const params = unpack(pack(method.request.encode(request)));
    return method.answer.decode(unpack(pack(await handler(params, call))), method.name);
  }

  /** Sends a request like {@link call}, and advances the clock until the response arrives. */
  ask<Request, Reply>(method: Method<Request, Reply>, request: Request, name?: string) {
    return this.clock.settle(this.call(method, request, name));
  }

  async register(...ids: string[]): Promise<void> {
    for (const id of ids) await this.ask(registerBrokerMethod, registration(id));
  }

  heartbeat(id: string, more: Partial<HeartbeatBrokerRequest> = {}) {
    return this.ask(heartbeatBrokerMethod, heartbeatRequest(id, more));
  }

  async createTopic(
    name: string,
    manager?: string,
    partitions = 1,
    requestId = `create-${name}`,
  ): Promise<void> {
    const topic = { requestId, name, partitions, settings: unlimited };
    await this.ask(createTopicMethod, topic, manager);
  }

  status(): Promise<ClusterStatus> {
    return this.ask(clusterStatusMethod, { consistency: "linearizable" });
  }

  async aliveBrokers(): Promise<string[]> {
    const { brokers } = await this.status();
    return brokers.filter(({ alive }) => alive).map(({ id }) => id);
  }

  stop(): void {
    for (const { manager } of this.servers.values()) manager.stop();
    this.coordinatorPartitions?.stop();
  }

  [Symbol.dispose](): void {
    this.stop();
  }

  private node(name: string, machine: MetadataMachine): ManagerNode {
    const levelOf = () => this.level;
    return {
      service: {
        command: async (bytes) => {
          this.commands.push(new TextDecoder().decode(bytes.subarray(0, 64)));
          await (this.replicationMs > 0 ? sleep(this.clock, this.replicationMs) : null);
          return this.replicate(name, bytes);
        },
        query: (question, stale) =>
          Promise.resolve().then(() => {
            if (!stale) this.requireQuorum();
            if (!stale && name === this.lagging) this.catchUp();
            return machine.query(question);
          }),
      },
      replica: {
        logTimeMs: () => this.clock.wallMs() + this.logTimeAheadMs,
        time: new ClusterTime(this.clock),
        appliedIndex: 0,
        get level() {
          return levelOf();
        },
        store: { lastIndex: () => 0 },
        repair: { read: () => null },
        status: () => ({
          role: this.leader === name ? "leader" : "follower",
          term: this.term,
          readReady: this.leader === name && this.readReady,
        }),
      },
      status: () => this.nodeStatus(name),
      membership: {
        change: ({ action, name }) => {
          this.changed.push(`${action} ${name}`);
          return Promise.resolve(action === "remove" ? "removed" : "invited");
        },
      },
    };
  }

  private requireQuorum(): void {
    if (this.quorum && this.leader !== null) return;
    throw new TrilogError("unavailable", "Cannot reach a quorum: test");
  }

  private replicate(name: string, bytes: Uint8Array): Uint8Array {
    this.requireQuorum();
    this.longestCommand = Math.max(this.longestCommand, bytes.length);
    this.index += 1;
    const { index, term, level } = this;
    const context = { index, term, level, timeMs: this.clock.wallMs() + this.logTimeAheadMs };
    let response = new Uint8Array(0);
    if (name === this.lagging) this.catchUp();
    for (const [other, { machine }] of this.servers) {
      const apply = () => machine.apply(bytes, context);
      if (other === name) response = new Uint8Array(apply());
      else if (other === this.lagging) this.unapplied.push(apply);
      else apply();
    }
    return response;
  }

  private catchUp(): void {
    for (const apply of this.unapplied.splice(0)) apply();
  }

  private nodeStatus(name: string): NodeStatus {
    return {
      name,
      replicaId: `r-${name}`,
      address: `${name}:9001`,
      cluster: "c1",
      role: this.leader === name ? "leader" : "follower",
      term: this.term,
      leader: this.leader,
      leaderAddress: this.leader === null ? null : `${this.leader}:9001`,
      commit: this.index,
      applied: this.index,
      lastIndex: this.index,
      caughtUp: null,
      members: [...names, "m3~0bad"].map((member) => ({
        name: member,
        replicaId: `r-${member}`,
        address: `${member}:9001`,
        role: member.includes("~") ? "learner" : "voter",
        lag: this.leader === name && member !== name ? 0 : null,
        heardMs: this.leader === name && member !== name ? 20 : null,
      })),
    };
  }
}

export function registration(id: string, replicaId = `r-${id}`) {
  const addresses = { address: `${id}:9101`, publicAddress: "" };
  return { id, replicaId, ...addresses, rack: "", server: "", clusterId: null };
}

export function heartbeatRequest(
  id: string,
  more: Partial<HeartbeatBrokerRequest> = {},
): HeartbeatBrokerRequest {
  const nothing = { assignmentVersion: 0, led: [], hosted: [], maxWaitMs: 0, commitMs: null };
  return {
    replicaId: `r-${id}`,
    ...nothing,
    updates: null,
    acceptsChanges: false,
    usedBytes: null,
    freeBytes: null,
    ...more,
  };
}

/** Returns managers with three brokers and with coordinator partitions. */
export function managersWithGroups(): Promise<Managers> {
  return managersWith(3, undefined, true);
}

/** Returns managers with an initialised cluster and the registered brokers b1 to bN. */
export async function managersWith(
  brokers: number,
  maintenance?: ReplicaMoveSettings,
  hasHomes = false,
): Promise<Managers> {
  const managers = new Managers(undefined, maintenance, 0, hasHomes);
  await managers.advance(2 * second);
  const ids = Array.from({ length: brokers }, (_, at) => `b${at + 1}`);
  await managers.register(...ids);
  return managers;
}
