/** A simulated cluster: machines, groups, the network between them, and their invariants. */

import type { Index, MembershipTarget, ReplicaId } from "../../consensus/raft/types.ts";
import type { Prng } from "../../base/prng.ts";
import type { Replica } from "../../consensus/multiraft/replica.ts";
import { TrilogError } from "../../base/errors.ts";
import { equalBytes } from "../../base/bytes.ts";
import type { Packable } from "../../base/msgpack.ts";
import { SimNetwork } from "./network.ts";
import { type SimGroup, SimNode, type Surroundings } from "./node.ts";
import { PATIENT, type SimOptions } from "./options.ts";
import { BrokenInvariant, GroupOracle } from "./oracle.ts";
import type { SimProcess } from "./process.ts";
import type { Scheduler } from "./scheduler.ts";
import type { HostedSystem, Reach } from "./system.ts";
import { World } from "./world.ts";
import { NO_MEMBERS } from "../../consensus/raft/membership.ts";

export class Cluster extends World<SimNode> implements Surroundings, Reach {
  readonly network: SimNetwork;
  readonly nodes: SimNode[];
  readonly groups: readonly SimGroup[];

  constructor(
    scheduler: Scheduler,
    readonly options: SimOptions,
    readonly system: HostedSystem,
    random: Prng,
  ) {
    super(scheduler, random);
    this.network = new SimNetwork(scheduler, random.fork(), options.link);
    this.groups = [...Array(options.groups).keys()].map((at) => {
      const name = `g${at + 1}`;
      return { name, oracle: new GroupOracle(name) };
    });
    this.nodes = [...Array(options.nodes).keys()].map((at) => new SimNode(at, this, random.fork()));
  }

  override get machines(): readonly SimNode[] {
    return this.nodes;
  }

  /** Starts every node with all of them as the first members of every group. */
  bootstrap(): void {
    const { nodes } = this;
    const first = { ...NO_MEMBERS, ...membersOf(nodes, nodes.map(({ id }) => id)) };
    for (const node of nodes) node.start(first);
  }

  /** Starts a node again, under a new identity if its logs cannot be trusted any more. */
  override restart(node: SimNode): void {
    if (node.running) return;
    try {
      node.start(null);
      this.events.add("restart");
    } catch (error) {
      super.ended(node, error);
    }
  }

  override ended(node: SimNode, error: unknown): void {
    // What the process wrote stays in the system; its handles end after the present event.
    this.scheduler.after(0, `exit ${node.name}`, () => super.ended(node, error));
  }

  /** The running replica that leads a group in the highest term. */
  leader(group: number): Replica | null {
    return this.leaderBy((node) => node.replica(group))?.replica ?? null;
  }

  // What clients need.

  get addresses(): readonly string[] {
    return this.nodes.map(({ address }) => address);
  }

  get groupNames(): readonly string[] {
    return this.groups.map(({ name }) => name);
  }

  get callMs(): number {
    return (this.options.habits ?? PATIENT).patience * this.options.electionTimeoutMs;
  }

  call(client: SimProcess, address: string, method: string, params: Packable): Promise<Packable> {
    return this.network.call(client, address, method, params, this.callMs);
  }

  highest(group: number): number {
    return this.groups[group].oracle.highest;
  }

  /** Compares what the running replicas hold with each other and with their logs. */
  auditReplicas(): void {
    this.groups.forEach(({ name, oracle }, group) => {
      const members = this.votersOf(group);
      // A wrong state of a replica that was removed harms no one, and is never caught.
      const audited = this.nodes.filter((node) =>
        members.includes(node) || !node.hasDiverged(name)
      );
      const replicas = audited.flatMap((node) => node.replica(group) ?? []);
      const expected = new Map<Index, Uint8Array>();
      for (const replica of replicas) {
        this.auditState(oracle, replica, expected);
        oracle.checkLogMatching(replicas[0], replica);
      }
      for (const node of audited) node.audit(group);
    });
  }

  /** Nodes that the group's leader has as voters. */
  votersOf(group: number): readonly SimNode[] {
    const voters = this.leader(group)?.raft.membership.voters ?? [];
    return this.nodes.filter(({ id }) => voters.includes(id));
  }

  /**
   * Whether no voter that runs has a wrong state that is still to be caught. A difference in what is
   * not summed up, such as the histories of accounts, is never caught: that node is rebuilt.
   */
  settleStates(): boolean {
    return this.groups.every(({ name }, group) => {
      const members = this.votersOf(group).filter((node) => node.replica(group));
      const wrong = members.filter((node) => node.hasDiverged(name));
      const right = members.find((node) => !node.hasDiverged(name));
      if (wrong.length === 0 || right === undefined) return true;
      const { machine } = right.replica(group)!;
      return wrong.every((node) => {
        const other = node.replica(group)!.machine;
        if (other.checksum?.() !== machine.checksum?.()) return false;
        if (equalBytes(other.snapshot(), machine.snapshot())) return true;
        if (!node.rotted(group, false)) this.rebuild(node, 0);
        return false;
      });
    });
  }

  /** The state of every node and replica, to find out why nothing goes on. */
  describe(): string {
    const lines = this.nodes.map((node) => {
      const replicas = this.groups.flatMap(({ name }, group) => {
        const status = node.replica(group)?.status();
        if (status === undefined) return [];
        const { role, term, commit, last, membership } = status;
        const members = JSON.stringify({ ...membership, nodes: undefined });
        return [`  ${name} ${role} term ${term} commit ${commit} last ${last.index} ${members}`];
      });
      return [`${node.name} ${node.id} ${node.running ? "runs" : "is down"}`, ...replicas];
    });
    return lines.flat().join("\n");
  }

  /**
   * A replica must hold exactly what its log gives, sessions and remembered requests included,
   * however it came there: entry by entry, after restarts, or by snapshots. `expected` keeps the
   * states of the log for the other replicas, most of which are as far.
   */
  private auditState(
    oracle: GroupOracle,
    { appliedIndex, machine }: Replica,
    expected: Map<Index, Uint8Array>,
  ): void {
    if (appliedIndex < oracle.highest && machine.isExact?.() === false) return;
    const state = expected.get(appliedIndex) ?? this.stateOfLog(oracle, appliedIndex);
    expected.set(appliedIndex, state);
    if (!equalBytes(state, machine.snapshot())) {
      throw new BrokenInvariant(
        `group ${oracle.group}: a replica's state after ${appliedIndex} is not its log's`,
      );
    }
  }

  /** The state of a fresh machine after the log's commands up to `last`. */
  private stateOfLog({ commands }: GroupOracle, last: Index): Uint8Array {
    const machine = this.system.blank();
    for (let index = 1; index <= last; index += 1) {
      const known = commands.get(index);
      if (known !== undefined) machine.apply(known.command, known.context);
    }
    return machine.snapshot();
  }

  protected override recover(node: SimNode, error: unknown, againMs: number): boolean {
    if (!(error instanceof TrilogError)) return false;
    if (error.code === "disk_failed" || error.code === "disk_full") {
      this.events.add(`ended by ${error.code}`);
      this.startLater(node, againMs);
    } else if (node.mayBeLost() && (error.code === "corrupt" || error.code === "rolled_back")) {
      this.events.add(error.code === "corrupt" ? "fenced" : error.code);
      this.rebuild(node, againMs);
    } else if (error.code === "diverged" && node.hasDiverged()) {
      this.events.add("divergence caught");
      this.rebuild(node, againMs);
    } else if (error.code === "diverged" && error.message.includes("no majority")) {
      this.events.add("divergence left to the operator");
      for (const other of this.nodes) if (other.hasDiverged()) this.rebuild(other, againMs);
      this.startLater(node, againMs);
    } else return false;
    return true;
  }

  protected override check(nodes: Iterable<SimNode>): void {
    for (const node of nodes) {
      this.groups.forEach(({ oracle }, group) => {
        const replica = node.replica(group);
        if (replica !== undefined) oracle.check(replica);
        oracle.throwIfBroken();
      });
    }
  }
}

/** A membership of these voters and learners, with their names and addresses out of `known`. */
export function membersOf(
  known: readonly Pick<SimNode, "id" | "name" | "address">[],
  voters: readonly ReplicaId[],
  learners: readonly ReplicaId[] = [],
): MembershipTarget {
  const nodes = known.filter(({ id }) => voters.includes(id) || learners.includes(id));
  return {
    voters: voters.toSorted(),
    learners: learners.toSorted(),
    nodes: Object.fromEntries(nodes.map(({ id, name, address }) => [id, { name, address }])),
  };
}
