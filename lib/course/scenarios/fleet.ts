/**
 * This module manages a set of Raft servers on one simulated network. It starts and crashes them,
 * keeps their storage, and controls which servers can communicate. The module also fails the
 * scenario if a term ever has two leaders.
 */

import { assert, fail } from "@std/assert";
import { type ApplyMessage, MemoryPersister, Network } from "../../consensus/embedded/mod.ts";
import type { Server } from "./implementation.ts";
import { checkedResponse } from "./responses.ts";
import type { World } from "./world.ts";
import { NoProgressError } from "./no_progress.ts";

/**
 * The basic time unit of the scenarios. Any event that a scenario expects, such as an election,
 * fits into two units.
 */
export const TIME_UNIT_MS = 1000;

interface Machine {
  raft: Server | null;
  persister: MemoryPersister;
  /**
   * The network partition of the machine, or null if the machine is isolated. Machines in the same
   * partition can communicate.
   */
  group: number | null;
}

export class Fleet {
  readonly network: Network;
  private readonly machines: Machine[];
  private readonly leaders = new Map<number, number>();

  constructor(readonly world: World, readonly size: number, reliable: boolean) {
    this.network = new Network({ clock: world.clock, random: world.random.fork() });
    this.network.longDelays = true;
    this.network.reliable = reliable;
    const newMachine = () => ({ raft: null, persister: new MemoryPersister(), group: null });
    this.machines = Array.from({ length: size }, newMachine);
    world.watch(() => this.checkLeaders());
    world.onClose(() => this.ids.forEach((id) => this.crash(id)));
  }

  get ids(): number[] {
    return this.machines.map((_, id) => id);
  }

  raft(id: number): Server {
    return this.machines[id].raft ?? fail(`server ${id} is down`);
  }

  isUp(id: number): boolean {
    return this.machines[id].raft !== null;
  }

  isConnected(id: number): boolean {
    return this.machines[id].group !== null;
  }

  persister(id: number): MemoryPersister {
    return this.machines[id].persister;
  }

  /** Starts a server with the state that it had persisted. Its network links are not changed. */
  protected launch(id: number, apply: (message: ApplyMessage) => void, leaseMs = 0): Server {
    const { clock, recorder, implementation } = this.world;
    const random = this.world.random.fork();
    const peers = this.ids.map((other) => {
      const end = this.network.end(`${id}`, `${other}`);
      return recorder?.wrapPeer(end, id, other) ?? end;
    });
    recorder?.recordStart(id);
    const tracked = <T extends object>(dependency: T) =>
      recorder?.wrapDependency(dependency, id) ?? dependency;
    const raft = implementation.make(
      peers.map(tracked),
      id,
      tracked(this.persister(id)),
      (message) => {
        recorder?.recordApply(id, message);
        apply(message);
      },
      { clock: tracked(clock), random: tracked(random), leaseMs },
    );
    this.machines[id].raft = raft;
    this.network.serve(`${id}`, (request) => {
      recorder?.recordRequest(id, request);
      return this.world.callHandler(() => checkedResponse("raft", raft.handle(request)));
    });
    return raft;
  }

  crash(id: number): void {
    const machine = this.machines[id];
    this.disconnect(id);
    this.network.remove(`${id}`);
    machine.raft?.kill();
    machine.raft = null;
    machine.persister = machine.persister.copy();
  }

  connect(...ids: number[]): void {
    for (const id of ids) this.join(id, 0);
  }

  disconnect(...ids: number[]): void {
    for (const id of ids) this.join(id, null);
  }

  /**
   * Moves a server to a network partition, so that it can reach only the other servers in that
   * partition.
   */
  join(id: number, networkPartition: number | null): void {
    this.machines[id].group = networkPartition;
    for (const other of this.ids) {
      const linked = networkPartition !== null && this.machines[other].group === networkPartition;
      this.network.enable(`${id}`, `${other}`, linked);
      this.network.enable(`${other}`, `${id}`, linked);
    }
  }

  /** Reports the current state of every server to the recorder. */
  private record(): void {
    const { recorder } = this.world;
    for (const [server, { raft, group: networkPartition }] of this.machines.entries()) {
      const { term, isLeader } = raft?.getState() ?? { term: 0, isLeader: false };
      const reaches = this.ids.filter((other) =>
        other !== server && networkPartition !== null &&
        this.machines[other].group === networkPartition
      );
      recorder?.recordState({ server, up: raft !== null, isLeader, term, reaches });
    }
  }

  private checkLeaders(): void {
    if (this.world.recorder !== null) this.record();
    for (const [id, { raft }] of this.machines.entries()) {
      const state = raft?.getState();
      if (state === undefined || !state.isLeader) continue;
      const previousLeader = this.leaders.get(state.term);
      assert(
        previousLeader === undefined || previousLeader === id,
        `term ${state.term} has two leaders`,
      );
      this.leaders.set(state.term, id);
    }
  }

  /** Returns the connected leader with the highest term, or null if there is none. */
  leader(): number | null {
    let newest: { readonly id: number; readonly term: number } | null = null;
    for (const id of this.ids) {
      if (!this.isConnected(id) || !this.isUp(id)) continue;
      const { term, isLeader } = this.raft(id).getState();
      if (isLeader && term > (newest?.term ?? 0)) newest = { id, term };
    }
    return newest?.id ?? null;
  }

  /** Waits for a leader and returns it. Fails if there is none within 5 s. */
  async checkOneLeader(): Promise<number> {
    for (let attempts = 0; attempts < 10; attempts += 1) {
      await this.world.sleep(450 + this.world.random.below(100));
      const leader = this.leader();
      if (leader !== null) return leader;
    }
    throw new NoProgressError("no leader was elected within 5 s");
  }

  /** The size of the largest persistent Raft state of any server. */
  get stateBytes(): number {
    return Math.max(...this.machines.map(({ persister }) => persister.stateBytes));
  }

  get snapshotBytes(): number {
    return Math.max(...this.machines.map(({ persister }) => persister.snapshotBytes));
  }
}
