/**
 * This module provides a Raft cluster whose service is simply the list of applied commands. It
 * continuously checks that all servers apply the same command at each index, and that none skips an
 * index. An empty command is a no-op, which a leader may add to its log.
 */

import { fail } from "@std/assert";
import { textOf, utf8 } from "../../base/encoding/bytes.ts";
import type { ApplyMessage, StartResult } from "../../consensus/embedded/mod.ts";
import { readable } from "../../verify/failure/failure.ts";
import { BrokenRule, check, type CourseRule } from "./course_rules.ts";
import { Fleet, TIME_UNIT_MS } from "./fleet.ts";
import type { DirectedLinks } from "./directed_links.ts";
import type { World } from "./world.ts";
import { NoProgressError } from "./no_progress.ts";

/** The timeout of `commitCommand`. */
const AGREEMENT_TIMEOUT_MS = 10_000;
/** The number of commands between two snapshots, if snapshots are enabled. */
export const SNAPSHOT_INTERVAL = 10;

interface Member {
  /**
   * The commands that the server has applied, with command 1 at position 0. A snapshot supplies all
   * commands up to its index.
   */
  applied: string[];
  /** The number of snapshots that the server has received from other servers. */
  installedSnapshots: number;
}

export interface ClusterOptions {
  readonly snapshots?: boolean;
  readonly reliable?: boolean;
  readonly leaseMs?: number;
  readonly directedLinks?: DirectedLinks;
}

export class RaftCluster extends Fleet {
  readonly members: Member[];
  /** Every command that any server has ever applied. */
  private readonly history: string[] = [];
  private nextServer = 0;

  constructor(world: World, size: number, private readonly options: ClusterOptions = {}) {
    super(world, size, options.reliable ?? true, options.directedLinks);
    this.members = this.ids.map(() => ({ applied: [], installedSnapshots: 0 }));
    this.restart(...this.ids);
  }

  /** Starts and connects the given servers, one after another. */
  restart(...ids: number[]): void {
    for (const id of ids) {
      this.start(id);
      this.connect(id);
    }
  }

  /** Starts or restarts a server with its persisted state. The server is not connected yet. */
  start(id: number): void {
    this.crash(id);
    this.members[id].applied = [];
    let first = true;
    this.launch(id, (message) => {
      this.world.guard(() => this.apply(id, message, first));
      first = false;
      this.takeSnapshot(id, message);
    }, this.options.leaseMs);
  }

  private apply(id: number, message: ApplyMessage, first: boolean): void {
    const member = this.members[id];
    if (message.kind === "snapshot") {
      const commands = commandsIn(message.snapshot);
      check(commands !== null, "snapshotChunks", `server ${id} applies a damaged snapshot`);
      check(
        commands.length === message.index,
        first ? "durableSnapshot" : "snapshotChunks",
        `server ${id} applies a snapshot whose contents do not match its index`,
      );
      check(
        message.index > member.applied.length,
        "staleSnapshot",
        `server ${id} applies a snapshot at index ${message.index}, which it has already reached`,
      );
      if (!first) member.installedSnapshots += 1;
      member.applied = commands;
      commands.forEach((command, at) => this.checkCommand(id, at + 1, command));
      return;
    }
    const { index } = message;
    const command = textOf(message.command);
    const previous = member.applied.length;
    check(
      index === previous + 1,
      "inOrder",
      `server ${id} applies index ${index} after index ${previous}`,
    );
    member.applied.push(command);
    if (index > this.history.length) this.tap.checkApplied(id, command);
    this.checkCommand(id, index, command);
  }

  private checkCommand(id: number, index: number, command: string): void {
    this.history[index - 1] ??= command;
    const expectedCommand = this.history[index - 1];
    check(
      expectedCommand === command,
      "sameCommands",
      `server ${id} applies ${shown(command)} at index ${index}, but others applied ${
        shown(expectedCommand)
      }`,
    );
  }

  private takeSnapshot(id: number, message: ApplyMessage): void {
    if (this.options.snapshots !== true || message.kind !== "command") return;
    if (message.index % SNAPSHOT_INTERVAL !== 0) return;
    const { applied } = this.members[id];
    this.raft(id).snapshot(message.index, utf8(JSON.stringify(applied)));
  }

  /** Returns whether a server currently allows its service to answer reads locally. */
  mayRead(id: number): boolean {
    const raft = this.raft(id);
    if (raft.mayRead === undefined) fail("the server does not implement mayRead");
    return Boolean(raft.mayRead());
  }

  /**
   * Asserts that every server that may read locally has applied all commands. A command that any
   * server has applied may already have been acknowledged.
   */
  checkReaders(): void {
    for (const id of this.ids) {
      if (!this.isUp(id) || !this.mayRead(id)) continue;
      const { length } = this.members[id].applied;
      const newest = this.history.length;
      check(
        length >= newest,
        "freshReads",
        `server ${id} may read locally, but has applied only ${length} of ${newest} commands`,
      );
    }
  }

  checkNoLeader(): void {
    for (const id of this.ids) {
      if (!this.isConnected(id)) continue;
      const { isLeader } = this.raft(id).getState();
      if (isLeader) this.checkNotBusy(id);
      check(!isLeader, "majorityVotes", `server ${id} leads without a majority`);
    }
  }

  /** Precedes a check that is about to fail, because the state of a busy server may be outdated. */
  private checkNotBusy(id: number): void {
    const raft = this.raft(id);
    if (raft.deadlock === undefined || raft.getState().isBusy !== true) return;
    throw raft.deadlock(readable(`server ${id} is blocked, and its GetState does not return`));
  }

  /** Asserts that all connected servers are in the same term, and returns it. */
  checkTerms(): number {
    const connected = this.ids.filter((id) => this.isConnected(id));
    const terms = connected.map((id) => this.raft(id).getState().term);
    const areEqual = terms.every((term) => term === terms[0]);
    if (!areEqual) connected.forEach((id) => this.checkNotBusy(id));
    check(
      areEqual,
      "higherTerm",
      `the servers' terms are ${terms.join()}`,
    );
    return terms[0];
  }

  /** Returns the command at `index` and the number of servers that have applied it. */
  committed(index: number): { readonly count: number; readonly command: string | null } {
    const count = this.members.filter(({ applied }) => applied.length >= index).length;
    return { count, command: this.history[index - 1] ?? null };
  }

  checkNotCommitted(command: string): void {
    check(
      !this.history.includes(command),
      "majorityCommit",
      `${command} was committed without a majority`,
    );
  }

  /** Asserts that exactly these commands have been applied, apart from no-ops and retries. */
  checkCommands(expected: readonly string[], rule: CourseRule): void {
    const found = [...new Set(this.history)].filter((command) => command !== "");
    const at = [...expected, undefined].findIndex((command, at) => command !== found[at]);
    if (at === -1) return;
    const [wanted, got] = [expected[at], found[at]].map((one) => one ? shown(one) : "nothing");
    throw new BrokenRule(rule, `${got} was applied where ${wanted} was submitted`);
  }

  /** Submits a command to a server, which may refuse it. */
  submit(id: number, command: string): StartResult {
    const raft = this.raft(id);
    const mayLead = () => raft.getState().isLeader || raft.getState().isBusy === true;
    const mayHaveLed = mayLead();
    this.tap.onSubmit(id, command);
    const result = raft.start(utf8(command));
    check(
      !result.isLeader || mayHaveLed || mayLead(),
      "leaderAppends",
      `server ${id} accepts a command although it is not the leader`,
    );
    return result;
  }

  /** Submits a command to a server that must be the leader, and returns its index. */
  submitTo(id: number, command: string): number {
    const raft = this.raft(id);
    const wasBusy = raft.deadlock !== undefined && raft.getState().isBusy === true;
    const { index, isLeader } = this.submit(id, command);
    if (!isLeader && wasBusy) {
      fail(
        `server ${id} seemed to lead only because its GetState was blocked: release the lock before Call`,
      );
    }
    check(isLeader, "leaderAppends", `server ${id} refuses a command`);
    return index;
  }

  /**
   * Submits a command to any connected server that accepts it. Returns its index, or 0 if none
   * does.
   */
  private submitToAny(command: string): number {
    for (let attempts = 0; attempts < this.size; attempts += 1) {
      this.nextServer = (this.nextServer + 1) % this.size;
      if (!this.isConnected(this.nextServer) || !this.isUp(this.nextServer)) continue;
      const { index, isLeader } = this.submit(this.nextServer, command);
      if (isLeader) return index;
    }
    return 0;
  }

  /**
   * Submits `command`, waits up to 10 s until `servers` servers have applied it, and returns its
   * index. With `retry`, a command that was lost with its leader is submitted again.
   */
  async commitCommand(command: string, servers: number, retry = false): Promise<number> {
    const { world } = this;
    const deadlineMs = world.nowMs + AGREEMENT_TIMEOUT_MS;
    while (world.nowMs < deadlineMs) {
      const index = this.submitToAny(command);
      if (index === 0) {
        await world.sleep(50);
        continue;
      }
      const attemptDeadlineMs = world.nowMs + 2 * TIME_UNIT_MS;
      while (world.nowMs < attemptDeadlineMs) {
        const { count, command: found } = this.committed(index);
        if (count >= servers && found === command) return index;
        await world.sleep(20);
      }
      if (retry) continue;
      const appliedAt = this.history.indexOf(command) + 1;
      check(
        appliedAt === 0 || appliedAt === index,
        "leaderAppends",
        `start returned index ${index} for a command that was applied at index ${appliedAt}`,
      );
      break;
    }
    throw new NoProgressError(
      "logReplication",
      `no agreement on ${shown(command)} by ${servers} servers`,
    );
  }

  /** Returns a new random command. */
  randomCommand(): string {
    return `${this.world.random.nextUint32()}`;
  }

  /**
   * Waits until `servers` servers have applied the command at `index`, and returns that command.
   * Returns null if `term` ends first.
   */
  async waitForIndex(
    index: number,
    servers: number,
    term: number | null = null,
  ): Promise<string | null> {
    let delayMs = 10;
    for (let attempts = 0; attempts < 30; attempts += 1) {
      const { count, command } = this.committed(index);
      if (count >= servers) return command;
      await this.world.sleep(delayMs);
      delayMs = Math.min(TIME_UNIT_MS, 2 * delayMs);
      const hasTermChanged = this.ids.some((id) =>
        term !== null && this.isUp(id) && this.raft(id).getState().term > term
      );
      if (hasTermChanged) return null;
    }
    throw new NoProgressError(
      "logReplication",
      `index ${index} was not applied by ${servers} servers`,
    );
  }

  get installedSnapshots(): number {
    return this.members.reduce((sum, { installedSnapshots }) => sum + installedSnapshots, 0);
  }
}

/** Returns null if a snapshot is not one that the cluster has taken. */
export function commandsIn(snapshot: Uint8Array): string[] | null {
  try {
    return JSON.parse(textOf(snapshot));
  } catch {
    return null;
  }
}

function shown(command: string): string {
  if (command === "") return "a no-op";
  return command.length > 40 ? `${command.slice(0, 40)}...` : command;
}
