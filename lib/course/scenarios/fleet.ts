/**
 * This module manages a set of Raft servers on one simulated network. It starts and crashes them,
 * keeps their storage, and controls which servers can communicate. All their calls and states
 * pass a tap, which fails the scenario if a rule is broken.
 */

import { fail } from "@std/assert";
import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import {
  type ApplyMessage,
  MemoryPersister,
  Network,
  type Peer,
} from "../../consensus/embedded/mod.ts";
import type { Server } from "./implementation.ts";
import { checkedResponse } from "./responses.ts";
import type { DirectedLinks } from "./directed_links.ts";
import { type Call, Tap } from "./tap.ts";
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

/** A request on the network. The receiving server never sees it, but only `call.request`. */
type Envelope = Uint8Array & { call: Call };

export class Fleet {
  readonly network: Network;
  private readonly machines: Machine[];
  protected readonly tap: Tap;

  constructor(
    readonly world: World,
    readonly size: number,
    reliable: boolean,
    private readonly directedLinks: DirectedLinks | null = null,
  ) {
    this.tap = new Tap(size);
    this.network = new Network({ clock: world.clock, random: world.random.fork() });
    this.network.longDelays = true;
    this.network.reliable = reliable;
    const newMachine = () => ({ raft: null, persister: new MemoryPersister(), group: null });
    this.machines = Array.from({ length: size }, newMachine);
    world.watch(() => this.checkStates());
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
    const persister = this.persister(id);
    // A crash replaces the persister. It must silence the server whatever its `kill` does, or the
    // server would go on beside its successor, and Raft's rules would be blamed for that.
    const hasCrashed = () => this.persister(id) !== persister;
    const peers = this.ids.map((other): Peer => {
      const end = { call: (request: Uint8Array) => this.call(id, other, request) };
      const recorded = recorder?.wrapPeer(end, id, other) ?? end;
      return { call: (request) => hasCrashed() ? new Promise(() => {}) : recorded.call(request) };
    });
    this.tap.onStart(id);
    recorder?.recordStart(id);
    const tracked = <T extends object>(dependency: T) =>
      recorder?.wrapDependency(dependency, id) ?? dependency;
    const raft = implementation.make(
      peers.map(tracked),
      id,
      tracked(persister),
      (message) => {
        if (hasCrashed()) return;
        recorder?.recordApply(id, message);
        apply(message);
      },
      { clock: tracked(clock), random: tracked(random), leaseMs },
    );
    this.machines[id].raft = raft;
    this.network.serve(`${id}`, (envelope) => this.deliver((envelope as Envelope).call, raft));
    return raft;
  }

  /** The observers below only listen to promises, so a server gets its response no later. */
  private call(from: number, to: number, request: Uint8Array): Promise<Uint8Array | null> {
    const call = this.tap.onSend(from, to, request);
    const response = this.directedLinks === null || from === to
      ? this.transmit(call)
      : this.directedLinks.carry(call, () => this.transmit(call));
    response.then(
      (bytes) => bytes !== null && this.tap.onResponse(call),
      ignoreBecause("`callHandler` reports it"),
    );
    return response;
  }

  protected transmit(call: Call): Promise<Uint8Array | null> {
    // A server may send the same bytes to several peers, so each call needs its own view of them.
    const view = call.request instanceof Uint8Array ? call.request.subarray() : new Uint8Array();
    const envelope = view as Envelope;
    envelope.call = call;
    return this.network.end(`${call.from}`, `${call.to}`).call(envelope);
  }

  private deliver(call: Call, raft: Server): Uint8Array | Promise<Uint8Array> {
    const { world, tap } = this;
    world.recorder?.recordRequest(call.to, call.request);
    tap.onArrival(call);
    const before = { ...raft.getState() };
    const response = world.callHandler(() => checkedResponse("raft", raft.handle(call.request)));
    const onRespond = (bytes: Uint8Array | null, term: number) => {
      if (bytes === null || this.machines[call.to].raft !== raft) return;
      world.guard(() => tap.onRespond(call, before, term));
    };
    // While a handler waits, other events may raise the term, and need not have stored it yet.
    if (response instanceof Promise) {
      response.then(
        (bytes) => onRespond(bytes, before.term),
        ignoreBecause("`callHandler` reports it"),
      );
    } else onRespond(response, raft.getState().term);
    return response;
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

  private checkStates(): void {
    if (this.world.recorder !== null) this.record();
    for (let id = 0; id < this.size; id += 1) {
      const { raft } = this.machines[id];
      if (raft !== null) this.tap.checkState(id, raft.getState());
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
    throw new NoProgressError("leaderElection", "no leader was elected within 5 s");
  }

  /** The size of the largest persistent Raft state of any server. */
  get stateBytes(): number {
    return Math.max(...this.machines.map(({ persister }) => persister.stateBytes));
  }

  get snapshotBytes(): number {
    return Math.max(...this.machines.map(({ persister }) => persister.snapshotBytes));
  }
}
