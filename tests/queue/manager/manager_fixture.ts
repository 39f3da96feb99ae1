/** Managers over a replication that is instant: what one applies, all apply. */

import { HIGHEST_LEVEL } from "../../../lib/base/levels.ts";
import { sleep } from "../../../lib/base/clock.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { silentLogger } from "../../../lib/base/logger.ts";
import { pack, unpack } from "../../../lib/base/msgpack.ts";
import {
  type ClusterStatus,
  clusterStatusMethod,
  createTopicMethod,
  heartbeatBrokerMethod,
  type HeartbeatBrokerRequest,
  type Method,
  registerBrokerMethod,
} from "../../../lib/queue/protocol/mod.ts";
import type { Principal } from "../../../lib/consensus/net/credentials.ts";
import type { ManagerNode } from "../../../lib/queue/manager/leadership.ts";
import { Manager } from "../../../lib/queue/manager/manager.ts";
import { MetadataMachine } from "../../../lib/queue/metadata/machine.ts";
import type { MetadataView } from "../../../lib/queue/metadata/state.ts";
import type { UpkeepSettings } from "../../../lib/queue/manager/upkeep_service.ts";
import type { Call, Handler } from "../../../lib/consensus/net/rpc.ts";
import type { NodeStatus } from "../../../lib/consensus/node/protocol.ts";
import { VirtualClock } from "../../virtual_time.ts";
import { unlimited } from "../metadata/fixture.ts";
import { InstantHomes } from "./instant_homes.ts";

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
  /** What callers have proved to be. */
  principal: Principal = { kind: "peer" };
  term = 1;
  /** Managers coordinate groups at the first level alone. */
  level = HIGHEST_LEVEL;
  /** Whether the leader's no-op is committed. */
  readReady = true;
  /** Whether the leader still reaches a majority. */
  quorum = true;
  /** Changes of managers that were carried out. */
  readonly changed: string[] = [];
  /** What a command takes until it is committed, in milliseconds. */
  replicationMs = 0;
  /** Bytes of the longest command so far. */
  longestCommand = 0;
  /** How far the stamps of the log are ahead of the clock. */
  stampsAheadMs = 0;
  /** Of the next calls; null: their callers stay. */
  signal: AbortSignal | null = null;
  /** A manager that applies nothing before it is asked for what is newest. */
  lagging: string | null = null;
  /** Where groups are coordinated from level 2 on. */
  readonly homes: InstantHomes | null;
  private readonly unapplied: (() => void)[] = [];
  private index = 0;

  constructor(
    liveness = { intervalMs: second, timeToDeadMs: 10 * second },
    upkeep?: UpkeepSettings,
    groupRetentionMs = 0,
    hasHomes = false,
  ) {
    this.homes = hasHomes ? new InstantHomes(this) : null;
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
        ...(upkeep === undefined ? {} : { upkeep }),
        ...(this.homes === null ? {} : { homes: this.homes }),
      });
      this.servers.set(name, { machine, manager, handlers });
    }
  }

  get state(): MetadataView {
    return this.servers.get("m1")!.machine.state;
  }

  /** Lets time pass, and with it everything that is due. */
  async pass(durationMs: number): Promise<void> {
    await this.clock.settle(sleep(this.clock, durationMs));
  }

  /** Has all managers notice groups that a test has put into their states, which are new ones then. */
  tellOfGroups(): void {
    for (const { machine } of this.servers.values()) machine.restore(machine.snapshot());
  }

  elect(name: string | null): void {
    this.leader = name;
    this.term += 1;
  }

  /** Asks a manager (the leader by default) through the bytes that would travel. */
  async call<Request, Answer>(
    method: Method<Request, Answer>,
    request: Request,
    name: string = this.leader ?? "m1",
  ): Promise<Answer> {
    const call = {
      deadlineMs: 30 * second,
      method: method.name,
      principal: this.principal,
      from: "test:1",
      signal: this.signal ?? new AbortController().signal,
    } as Call;
    const handler = this.servers.get(name)!.handlers.get(method.name)!;
    const params = unpack(pack(method.request.encode(request)));
    return method.answer.decode(unpack(pack(await handler(params, call))), method.name);
  }

  /** The same, with the passing of the time that the answer takes. */
  ask<Request, Answer>(method: Method<Request, Answer>, request: Request, name?: string) {
    return this.clock.settle(this.call(method, request, name));
  }

  async register(...ids: string[]): Promise<void> {
    for (const id of ids) await this.ask(registerBrokerMethod, registration(id));
  }

  heartbeat(id: string, more: Partial<HeartbeatBrokerRequest> = {}) {
    return this.ask(heartbeatBrokerMethod, beat(id, more));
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
    this.homes?.stop();
  }

  [Symbol.dispose](): void {
    this.stop();
  }

  private node(name: string, machine: MetadataMachine): ManagerNode {
    const levelOf = () => this.level;
    return {
      service: {
        command: async (bytes) => {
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
        stampMs: () => this.clock.wallMs() + this.stampsAheadMs,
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
    const context = { index, term, level, timeMs: this.clock.wallMs() + this.stampsAheadMs };
    let answer = new Uint8Array(0);
    if (name === this.lagging) this.catchUp();
    for (const [other, { machine }] of this.servers) {
      const apply = () => machine.apply(bytes, context);
      if (other === name) answer = new Uint8Array(apply());
      else if (other === this.lagging) this.unapplied.push(apply);
      else apply();
    }
    return answer;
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

export function beat(
  id: string,
  more: Partial<HeartbeatBrokerRequest> = {},
): HeartbeatBrokerRequest {
  const nothing = { assignmentVersion: 0, led: [], hosted: [], maxWaitMs: 0, commitMs: null };
  return { replicaId: `r-${id}`, ...nothing, news: null, ...more };
}

/** The same three brokers, at the level at which managers coordinate groups themselves. */
export async function managersOfGroups(): Promise<Managers> {
  const managers = await managersWith(3);
  managers.level = 1;
  return managers;
}

/** Managers that have named their cluster, with brokers b1 to bN registered. */
export async function managersWith(
  brokers: number,
  upkeep?: UpkeepSettings,
  hasHomes = false,
): Promise<Managers> {
  const managers = new Managers(undefined, upkeep, 0, hasHomes);
  await managers.pass(2 * second);
  const ids = Array.from({ length: brokers }, (_, at) => `b${at + 1}`);
  await managers.register(...ids);
  return managers;
}
