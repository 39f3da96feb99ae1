/**
 * This helper runs complete nodes, with identity, log, sessions and joins, on a simulated clock,
 * network and disks. It counts the disk operations of one node and can crash that node after any of
 * them.
 */

import { HIGHEST_LEVEL, SERVED_LEVEL } from "../../lib/base/levels.ts";
import { assertEquals } from "@std/assert";
import { textOf, utf8 } from "../../lib/base/encoding/bytes.ts";
import { toTrilogError } from "../../lib/base/errors.ts";
import { Prng } from "../../lib/base/prng.ts";
import type { NodeInfo } from "../../lib/consensus/raft/types.ts";
import { Node } from "../../lib/consensus/node/node.ts";
import type { ProcessOptions } from "../../lib/consensus/multiraft/process.ts";
import type { StateMachine } from "../../lib/consensus/multiraft/state_machine.ts";
import { deploymentOptionsOf } from "../../lib/verify/sim/deployment/options.ts";
import {
  type DeploymentContext,
  Machine,
  type Program,
} from "../../lib/verify/sim/deployment/machine.ts";
import { MICROTASK_TURNS } from "../../lib/verify/sim/deployment/deployment.ts";
import { Oracles } from "../../lib/verify/sim/deployment/watched_host.ts";
import type { CrashKind, DiskState } from "../../lib/verify/sim/disk/disk.ts";
import { goodLinks, Links } from "../../lib/verify/sim/network/links.ts";
import type { DiskOperation } from "../../lib/verify/sim/disk/process_disk.ts";
import { Scheduler } from "../../lib/verify/sim/scheduler.ts";
import { SimStreams } from "../../lib/verify/sim/network/streams.ts";
import { type Fault, verifyDirectory } from "../../lib/consensus/storage/recovery/inspect.ts";
import { DiskErrors, type ErrorPlan } from "./disk_errors.ts";
import type { Operation } from "./sweep.ts";

export const GROUP = "ledger";
export const INITIAL_MEMBERS = ["k1", "k2", "k3"];
/** The node whose operations are counted. */
export const VICTIM = "k2";
const SPARE = "k4";
const SEGMENT_BYTES = 700;
const TIMEOUT_MS = 20_000;
const RESTART_MS = 50;
/** The disk errors that may stop a process. */
const DISK_CODES = ["disk_failed", "disk_full"];

/** A state machine that records every command in order. */
class Ledger implements StateMachine {
  lines: string[] = [];
  apply(command: Uint8Array): Uint8Array {
    this.lines.push(textOf(command));
    return utf8(String(this.lines.length));
  }
  query(): Uint8Array {
    return this.snapshot();
  }
  snapshot(): Uint8Array {
    return utf8(this.lines.join("\n"));
  }
  restore(snapshot: Uint8Array): void {
    this.lines = snapshot.length === 0 ? [] : textOf(snapshot).split("\n");
  }
}

const infoOf = (name: string): NodeInfo => ({ name, address: `${name}:7000` });

class LedgerMachine extends Machine {
  node: Node | null = null;

  protected override launch(options: ProcessOptions): Program {
    const node = Node.start({
      ...options,
      group: GROUP,
      machine: () => new Ledger(),
      peers: this.world.peers,
      segmentBytes: SEGMENT_BYTES,
      takeoverMs: 5_000,
      maxLevel: (this.world as CrashWorld).maxLevel,
    });
    this.node = node;
    return { server: node.process, stop: () => node.stop() };
  }

  get lines(): readonly string[] {
    return (this.node!.machine as Ledger).lines;
  }
}

export interface CrashPlan {
  /** The number of operations after which the observed node crashes, or null for no crash. */
  readonly after: number | null;
  readonly how: CrashKind;
  /** A disk error, and the crash that follows it. */
  readonly error?: ErrorPlan;
}

export const NO_CRASH: CrashPlan = { after: null, how: "kill" };

/** Returns the faults that `verify` finds on a machine's disk, except harmless ones. */
export function harmful({ disk }: Machine): Fault[] {
  return verifyDirectory(disk).filter(({ harmless }) => !harmless);
}

/** The planned crash happened, so the rest of the script is skipped. */
export class Crashed extends Error {}

export class CrashWorld implements DeploymentContext {
  readonly scheduler = new Scheduler(MICROTASK_TURNS);
  readonly oracles = new Oracles();
  readonly options = deploymentOptionsOf(1, {
    isUpgraded: true,
    heartbeatMs: 50,
    electionTimeoutMs: 300,
    links: goodLinks,
    clockError: 0,
    turnMs: 0.1,
    syncMs: [0.2, 0.8],
  });
  readonly links: Links;
  readonly streams: SimStreams;
  readonly machines: readonly LedgerMachine[];
  readonly peers = INITIAL_MEMBERS.map(infoOf);
  /** The disk operations of the observed node so far. */
  readonly operations: Operation[] = [];
  /** The acknowledged commands, in order. */
  readonly acknowledged: string[] = [];
  /** The nodes that refused to start from their disk and were given an empty one. */
  readonly replaced = new Set<string>();
  readonly errors: DiskErrors;
  crashed = false;
  /** The highest feature level that a newly started process supports. */
  maxLevel = SERVED_LEVEL;
  stage = "founding";
  private sent = 0;
  private failure: unknown = null;
  private readonly expectedToEnd = new Set<string>();

  constructor(readonly plan: CrashPlan, seed = 7) {
    const random = new Prng(seed);
    this.links = new Links(random.fork(), goodLinks);
    this.streams = new SimStreams(this.links, random.fork());
    this.machines = [...INITIAL_MEMBERS, SPARE].map((name) =>
      new LedgerMachine(name, infoOf(name).address, this, random.fork())
    );
    const victim = this.machine(VICTIM);
    victim.onOperation = (operation, path) => this.recordOperation(operation, path);
    this.errors = new DiskErrors(victim, plan.error ?? null, this);
    this.scheduler.afterEachStep(() => this.check());
  }

  nameOf(replicaId: string): string {
    return replicaId;
  }

  machine(name: string): LedgerMachine {
    return this.machines.find((machine) => machine.name === name)!;
  }

  get members(): LedgerMachine[] {
    return INITIAL_MEMBERS.map((name) => this.machine(name));
  }

  // Callbacks from the machines.

  handleExit(machine: Machine, error: unknown): void {
    machine.stop("kill");
    const { code } = toTrilogError(error);
    const mayEnd = machine.name === VICTIM && this.errors.isPending;
    if (mayEnd && DISK_CODES.includes(code)) return this.startLater(machine);
    if (this.expectedToEnd.delete(machine.name) && code === "superseded") return;
    const mayBe = code === "corrupt" && machine.corrupted.size > 0;
    if (!mayBe) this.failure ??= error;
    // If the identity itself is unreadable, the operator replaces the disk.
    else if (machine.failedStarts > 0) {
      machine.wipe();
      this.replaced.add(machine.name);
    }
    this.startLater(machine);
  }

  markForCheck(machine: Machine): void {
    for (const replica of machine.host?.replicas() ?? []) {
      this.oracles.of(replica.group).check(replica);
    }
  }

  private check(): void {
    this.oracles.throwIfBroken();
    if (this.failure !== null) throw this.failure;
  }

  private recordOperation(operation: DiskOperation, path: string): void {
    const { after, how } = this.plan;
    this.operations.push({ stage: this.stage, operation, path });
    if (!this.crashed && this.operations.length === after) this.crash(how);
  }

  /** Crashes the observed node and restarts it. */
  crash(how: CrashKind): void {
    this.crashed = true;
    const machine = this.machine(VICTIM);
    machine.stop(how);
    this.startLater(machine);
  }

  private startLater(machine: Machine): void {
    this.scheduler.after(RESTART_MS, `start ${machine.name}`, () => machine.start());
  }

  // Actions for scripts.

  /** Runs until the condition holds. Throws {@link Crashed} if the planned crash happens first. */
  async until(what: string, holds: () => boolean, withinMs = TIMEOUT_MS): Promise<void> {
    const before = this.crashed;
    const stop = () => (this.crashed && !before) || holds();
    const ended = await this.scheduler.runUntil(this.scheduler.nowMs + withinMs, stop);
    if (this.crashed && !before) throw new Crashed();
    if (!ended) throw new Error(`not within ${withinMs} ms of virtual time: ${what}\n${this}`);
  }

  async settle<T>(what: string, promise: Promise<T>): Promise<T> {
    let settled = false;
    promise.then(() => settled = true, () => settled = true);
    await this.until(what, () => settled);
    return await promise;
  }

  /** Sends commands through a node one at a time, and waits for each acknowledgement. */
  async send(count: number, through: string): Promise<void> {
    for (let at = 0; at < count; at += 1) {
      this.sent += 1;
      const line = `${String(this.sent).padStart(4, "0")} ${"x".repeat(60)}`;
      const { service } = this.machine(through).node!;
      await this.settle(`${line} is acknowledged`, service.command(utf8(line), TIMEOUT_MS));
      this.acknowledged.push(line);
    }
  }

  get leader(): LedgerMachine | undefined {
    return this.machines.filter((machine) => {
      const replica = machine.running ? machine.node?.replica : null;
      return replica?.isLeader && replica.status().readReady;
    }).sort((left, right) => right.node!.replica!.raft.term - left.node!.replica!.raft.term)[0];
  }

  /** Makes a node the leader. */
  async lead(name: string): Promise<void> {
    await this.until(`${name} leads`, () => {
      const { leader } = this;
      if (leader?.name === name) return true;
      const id = this.machine(name).replicaId;
      if (id !== null && leader?.node?.replica?.status().transferTo === null) {
        leader.node.replica.transferLeadership(id);
      }
      return false;
    });
  }

  /** Disconnects a node from the others in both directions. */
  isolate(name: string): void {
    for (const { name: other } of this.machines) {
      if (other === name) continue;
      this.links.cut(name, other);
      this.links.cut(other, name);
    }
  }

  startAll(): void {
    for (const machine of this.members) machine.start();
  }

  /** Waits until all three members vote and have applied the leader's whole log. */
  async waitUntilCaughtUp(): Promise<void> {
    await this.until("all three are level", () => {
      const replica = this.leader?.node?.replica;
      if (!replica) return false;
      const { voters, outgoing } = replica.raft.membership;
      const last = replica.raft.lastIndex;
      return outgoing.length === 0 && this.members.every((machine) => {
        const id = machine.replicaId;
        return id !== null && voters.includes(id) &&
          machine.node?.replica?.appliedIndex === last;
      });
    }, 3 * TIMEOUT_MS);
  }

  /**
   * Upgrades the members one at a time to a build with a higher feature level, and raises the
   * level.
   */
  async upgrade(): Promise<void> {
    this.maxLevel = HIGHEST_LEVEL;
    for (const machine of this.members) {
      machine.stop("kill");
      machine.start();
      await this.waitUntilCaughtUp();
    }
    await this.until("the level is raised", () => {
      const node = this.leader?.node;
      node?.levels.answer({ raise: true, deadlineMs: 1_000 }).catch(() => {});
      return node?.replica?.level === HIGHEST_LEVEL;
    });
  }

  /** Adds a new member, lets it join, and removes it again. */
  async addAndRemove(): Promise<void> {
    const spare = this.machine(SPARE);
    const change = { name: SPARE, address: spare.address, replaces: null };
    const members = () => Object.values(this.leader!.node!.replica!.raft.membership.nodes);
    const { membership } = this.leader!.node!;
    await this.settle("added", membership.change({ ...change, action: "add" }, TIMEOUT_MS));
    spare.start();
    await this.until("the spare votes", () => {
      const voters = this.leader?.node?.replica?.raft.membership.voters ?? [];
      return spare.replicaId !== null && voters.includes(spare.replicaId);
    });
    this.expectedToEnd.add(SPARE);
    await this.settle("removed", membership.change({ ...change, action: "remove" }, TIMEOUT_MS));
    await this.until("the spare is out", () => !members().some(({ name }) => name === SPARE));
  }

  // Final checks.

  /**
   * Heals all links and checks that every acknowledged command is on all three nodes, once and in
   * the same order. Checks again after a power loss on all three that discards every unsynced byte.
   */
  async checkNothingLost(): Promise<void> {
    this.stage = "after the script";
    this.links.heal();
    this.expectedToEnd.add(SPARE);
    await this.checkCaughtUp();
    for (const machine of this.members) machine.stop("lost");
    for (const machine of this.members) {
      assertEquals(harmful(machine), [], `what verify finds at ${machine.name}`);
      machine.start();
    }
    await this.checkCaughtUp();
  }

  private async checkCaughtUp(): Promise<void> {
    await this.until("a leader is there", () => this.leader !== undefined, 2 * TIMEOUT_MS);
    await this.send(1, this.leader!.name);
    await this.waitUntilCaughtUp();
    const [first, ...others] = this.members.map(({ lines }) => lines);
    for (const other of others) assertEquals(other, first, "machines are equal");
    assertEquals(new Set(first).size, first.length, "each command is there once");
    const there = first.filter((line) => this.acknowledged.includes(line));
    assertEquals(there, this.acknowledged, "what was acknowledged is there, in order");
  }

  // Access to disk contents.

  /** Returns the contents of all disks. The processes must have stopped. */
  states(): ReadonlyMap<string, DiskState> {
    return new Map(this.members.map((machine) => [machine.name, machine.disk.snapshotState()]));
  }

  /** Restores the contents of the disks before any process is started. */
  restore(states: ReadonlyMap<string, DiskState>, acknowledged: readonly string[]): void {
    for (const [name, state] of states) this.machine(name).disk.restoreState(state);
    this.acknowledged.push(...acknowledged);
    this.sent = acknowledged.length + 100;
  }

  toString(): string {
    return this.machines.map(({ name, running, node, replicaId }) => {
      if (!running || node === null) return `${name} is down`;
      const { role, term, commit, applied, lastIndex } = node.status();
      return `${name} (${replicaId}) ${role} term ${term} commit ${commit} applied ${applied} ` +
        `last ${lastIndex}`;
    }).join("\n");
  }
}
