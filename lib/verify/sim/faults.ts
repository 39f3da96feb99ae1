/**
 * This module generates the faults of a simulation as plain data before the run begins. The seed
 * fully determines a run, and a failing run can be shrunk by omitting faults.
 *
 * An intact replica always remains. Faults that damage durable data (corruption, misdirected
 * writes, wiped disks, and failing reads and syncs) hit only one or two designated nodes, called
 * the victims, and only if the other nodes form a quorum without the victims. See
 * {@link toleratesNodeLoss}.
 */

import { Prng } from "../../base/prng.ts";
import {
  DRAWN_KINDS,
  type DrawnKind,
  type FaultKind,
  randomFor,
  type SimOptions,
  type WorldOptions,
} from "./options.ts";

/** The options that determine the possible targets and the durations of faults. */
type Sizes = Pick<SimOptions, "nodes" | "groups" | "electionTimeoutMs" | "victims">;

/**
 * The fields of every fault. Nodes and groups are numbered from 0, and all times are virtual
 * milliseconds.
 */
export interface Timed {
  readonly kind: string;
  readonly atMs: number;
}

/**
 * The union of the fault types that `Fields` describes. `Fields` maps each kind to its additional
 * fields.
 */
export type FaultOf<Fields, Kind extends keyof Fields = keyof Fields> = {
  [OneKind in Kind]: Readonly<{ kind: OneKind; atMs: number } & Fields[OneKind]>;
}[Kind];

/**
 * The target of a fault. If `leaderOf` is set, the target is the leader of that group instead of
 * `node`.
 */
export interface FaultTarget {
  readonly node: number;
  readonly leaderOf?: number | null;
}

/** The faults that all systems share. */
export interface SharedFields {
  /**
   * A process is killed with SIGKILL and restarted after `forMs`. If `promised` is true, the kill
   * is postponed until a missing sync would do the most harm. That is just after the process sends
   * a vote or an acknowledgement, or just after it stores a snapshot that its log does not refer to
   * yet.
   */
  crash: FaultTarget & { promised: boolean; forMs: number };
  /** Like `crash`, but the machine also loses power. */
  power: FaultTarget & { promised: boolean; forMs: number };
  pause: FaultTarget & { forMs: number };
  clock: { node: number; byMs: number };
  slow_disk: { node: number; forMs: number; extraMs: number; everyMs?: number };
  disk_full: { node: number; forMs: number; freeBytes: number };
  sync_error: { node: number };
  read_error: { node: number };
  /**
   * One durable byte is corrupted. `place`, between 0 and 1, selects that byte among all durable
   * bytes of the node.
   */
  rot: { node: number; place: number; mask: number };
  misdirected_write: { node: number; how: "lost" | "elsewhere" };
  /** The node loses its disk and returns under a new identity. */
  wipe: { node: number; forMs: number };
  /** The given directed links drop all traffic. */
  partition: { forMs: number; links: Link[]; shape: Shape };
  /** The given directed links deliver with a delay. */
  clog: { forMs: number; links: Link[]; extraMs: number };
  /**
   * The processes are starved of CPU time. They alternately run for `onMs` and stop for `offMs`.
   */
  starve: { nodes: number[]; forMs: number; onMs: number; offMs: number };
}

/**
 * The additional faults of the simulations that run Raft groups without managers. Those groups run
 * the example bank, the key-value store ("the store"), or the queue's partitions.
 */
interface Fields extends SharedFields {
  /** The directory of a group is removed while the node is down. */
  delete_group: { node: number; group: number; forMs: number };
  /** The disk is copied while the node runs, and the copy is restored some time later. */
  put_back: { node: number; afterMs: number; forMs: number };
  /**
   * A node's connections to the other nodes are reset and cannot be re-established for a while,
   * although all processes keep running.
   */
  reset: FaultTarget & { forMs: number };
  /**
   * A broker finds that its replica of a group is corrupt and closes it. If `unheard` is true, the
   * other replicas are not notified.
   */
  quarantine: { node: number; group: number; unheard: boolean };
  /**
   * The process is killed after it has stored the next snapshot that it receives, but before its
   * log has adopted the snapshot as its new starting point.
   */
  unadopted: { node: number; forMs: number };
  /** The state machine of a follower loses the effect of one command. */
  diverge: { node: number; group: number };
  /** A server is restarted with lease-based reads turned on or off. */
  reads: { node: number; leases: boolean; forMs: number };
  /** The operator changes the voters of a group to the given nodes. */
  membership: { group: number; voters: number[] };
  transfer: { group: number; to: number };
  /** A group of the bank or the store is raised to the highest feature level. */
  level: { group: number };
  /**
   * A broker learns that the cluster has reached the highest feature level. The broker then raises
   * the level of each group that it leads, at the next write to that group.
   */
  heard_level: { node: number };
}

export type SharedFault = FaultOf<SharedFields>;
export type Fault<Kind extends keyof Fields = keyof Fields> = FaultOf<Fields, Kind>;

export type Link = readonly [from: number, to: number];

export const SHAPES = ["split", "one_way", "bridge", "ring", "isolate", "deaf", "mute"] as const;
export type Shape = typeof SHAPES[number];

/** Returns whether a cluster of `nodes` nodes stays available when one of them is lost. */
export function toleratesNodeLoss(nodes: number): boolean {
  return nodes >= 3;
}

/** Returns the faults of a seed, sorted by time. */
export function scheduleOf(seed: number, options: SimOptions): Fault[] {
  const random = new Prng(seed ^ 0x5eed);
  const victim = random.below(options.nodes);
  const kinds = DRAWN_KINDS.filter((kind) => options.kinds.includes(kind))
    .filter((kind) => toleratesNodeLoss(options.nodes) || !DAMAGING_KINDS.includes(kind));
  const victims = victimsOf(seed, victim, options);
  const faults: Fault[] = [
    ...starvations(seed, options),
    ...manualFaults(seed, options, victim),
    ...rollingRestarts(seed, options),
    ...divergences(seed, options, victim),
    ...levelRaises(seed, options),
    ...options.replacesMajority ? replacedMajority(random.fork(), victim, options.nodes) : [],
  ];
  const draw = (atMs: number) => drawFault(random, random.pick(kinds), atMs, victims(), options);
  return addRandomFaults(faults, random, options.electionTimeoutMs, { ...options, kinds }, draw);
}

/**
 * Draws faults at random intervals, starting at `fromMs`, and adds them to `faults`. Returns
 * `faults`, sorted by time.
 */
export function addRandomFaults<FaultType extends Timed>(
  faults: FaultType[],
  random: Prng,
  fromMs: number,
  { faultEveryMs, faultsMs, kinds }: WorldOptions & { readonly kinds: readonly string[] },
  draw: (atMs: number) => FaultType,
): FaultType[] {
  for (let atMs = fromMs; faultEveryMs !== null && kinds.length > 0;) {
    atMs += Math.ceil(random.next() * 2 * faultEveryMs);
    if (atMs >= faultsMs) break;
    faults.push(draw(atMs));
  }
  return faults.sort((left, right) => left.atMs - right.atMs);
}

/** Returns a function that chooses the node for the next damaging fault. */
function victimsOf(seed: number, first: number, { nodes, victims }: SimOptions): () => number {
  if (victims === 1) return () => first;
  const random = randomFor(seed, "victims");
  const second = (first + random.between(1, nodes - 1)) % nodes;
  return () => random.chance(0.5) ? first : second;
}

/** Generates rolling restarts of the store's servers, each of which toggles lease-based reads. */
function rollingRestarts(seed: number, options: SimOptions): Fault[] {
  if (!options.kinds.includes("reads") || options.faultEveryMs === null) return [];
  const random = randomFor(seed, "reads");
  const { nodes, faultsMs, electionTimeoutMs } = options;
  const faults: Fault[] = [];
  let { leases } = options;
  for (let atMs = random.below(faultsMs); atMs < faultsMs;) {
    leases = !leases;
    for (let node = 0; node < nodes; node += 1) {
      const forMs = random.between(1, electionTimeoutMs);
      faults.push({ kind: "reads", atMs, node, leases, forMs });
      atMs += random.between(1, 2 * electionTimeoutMs);
    }
  }
  return faults.filter((fault) => fault.atMs < faultsMs);
}

/** Generates a few periods in which some or all nodes are starved of CPU time. */
export function starvations(
  seed: number,
  options: WorldOptions & { readonly nodes: number; readonly kinds: readonly string[] },
): Fault<"starve">[] {
  if (!options.kinds.includes("starve") || options.faultEveryMs === null) return [];
  const random = randomFor(seed, "starve");
  const { electionTimeoutMs, faultsMs, nodes } = options;
  const all = [...Array(nodes).keys()];
  return Array.from({ length: random.between(1, 3) }, () => ({
    kind: "starve",
    atMs: Math.floor(random.next() * faultsMs),
    nodes: random.chance(0.5) ? all : random.shuffled(all).slice(0, random.between(1, nodes)),
    forMs: random.between(electionTimeoutMs, 8 * electionTimeoutMs),
    onMs: random.between(5, 50),
    offMs: random.between(20, electionTimeoutMs),
  }));
}

/**
 * Generates faults in which an operator removes a group's files from the victim (`delete_group`),
 * or restores the victim's disk from an old copy (`put_back`). Each kind occurs once or twice.
 */
function manualFaults(seed: number, options: SimOptions, node: number): Fault[] {
  const { electionTimeoutMs, faultsMs, groups, nodes } = options;
  if (options.faultEveryMs === null || !toleratesNodeLoss(nodes)) return [];
  const random = randomFor(seed, "manual");
  const faults: Fault[] = [];
  for (const kind of ["delete_group", "put_back"] as const) {
    for (let count = random.between(1, 2); count > 0; count -= 1) {
      const atMs = Math.floor(random.next() * faultsMs);
      const forMs = random.between(10, 4 * electionTimeoutMs);
      const group = random.below(groups);
      const afterMs = random.between(1, 8 * electionTimeoutMs);
      if (!options.kinds.includes(kind)) continue;
      faults.push(
        kind === "put_back"
          ? { kind, atMs, node, afterMs, forMs }
          : { kind, atMs, node, group, forMs },
      );
    }
  }
  return faults;
}

/** Generates one to three faults in which a replica on the victim diverges. */
function divergences(seed: number, options: SimOptions, node: number): Fault[] {
  const { faultEveryMs, faultsMs, groups, kinds, nodes } = options;
  if (!kinds.includes("diverge") || faultEveryMs === null || !toleratesNodeLoss(nodes)) return [];
  const random = randomFor(seed, "diverge");
  return Array.from({ length: random.between(1, 3) }, () => {
    const atMs = Math.floor(random.next() * faultsMs);
    return { kind: "diverge", atMs, node, group: random.below(groups) };
  });
}

/**
 * Generates a raise of the feature level for each group, or for each broker, at independent times.
 */
function levelRaises(seed: number, options: SimOptions): Fault[] {
  const { raisesLevel, system, groups, nodes, faultsMs } = options;
  if (!raisesLevel) return [];
  const random = randomFor(seed, "level");
  const count = system === "queue" ? nodes : groups;
  return Array.from({ length: count }, (_, at) => {
    const atMs = random.below(faultsMs);
    return system === "queue"
      ? { kind: "heard_level", atMs, node: at }
      : { kind: "level", atMs, group: at };
  });
}

/**
 * Generates a scenario with a stale majority. The group moves to other nodes while one old member
 * is cut off, so that member still has the old membership. Then the victim, another old member,
 * loses its replica and restarts empty. These two nodes can reach each other but not the current
 * members, and together they are a majority of the old membership.
 */
function replacedMajority(random: Prng, victim: number, nodes: number): Fault[] {
  const others = [...Array(nodes).keys()].filter((node) => node !== victim);
  const [staleNode, remainingNode, ...newNodes] = random.shuffled(others);
  const members = (...voters: number[]) => voters.sort((left, right) => left - right);
  const cut = (atMs: number, forMs: number, from: number[], to: number[]): Fault => {
    const links = from.flatMap((source) =>
      to.flatMap((target): Link[] => [[source, target], [target, source]])
    );
    return { kind: "partition", atMs, forMs, links, shape: "split" };
  };
  const moveAtMs = 1_500 + random.below(500);
  const replicaLostAtMs = moveAtMs + 800 + random.below(600);
  const reconnectAtMs = replicaLostAtMs + 300 + random.below(300);
  return [
    { kind: "membership", atMs: 300, group: 0, voters: members(staleNode, remainingNode, victim) },
    cut(moveAtMs, 3_500, [staleNode], [remainingNode, ...newNodes]),
    cut(moveAtMs, reconnectAtMs - moveAtMs, [staleNode], [victim]),
    {
      kind: "membership",
      atMs: moveAtMs + 10,
      group: 0,
      voters: members(remainingNode, ...newNodes),
    },
    { kind: "quarantine", atMs: replicaLostAtMs, node: victim, group: 0, unheard: false },
    cut(reconnectAtMs, 1_500, [victim], [remainingNode, ...newNodes]),
  ];
}

const DAMAGING_KINDS: readonly FaultKind[] = [
  "sync_error",
  "read_error",
  "rot",
  "misdirected_write",
  "wipe",
  "quarantine",
];

/** Draws the parameters of a fault of the given kind. Damaging faults hit `victim`. */
export function drawFault(
  random: Prng,
  kind: DrawnKind,
  atMs: number,
  victim: number,
  { nodes, groups, electionTimeoutMs, victims }: Sizes,
): Fault {
  const node = DAMAGING_KINDS.includes(kind) ? victim : random.below(nodes);
  const forMs = random.between(10, 4 * electionTimeoutMs);
  const leaderOf = () => random.chance(0.5) ? random.below(groups) : null;
  switch (kind) {
    case "crash":
    case "power":
      return { kind, atMs, node, leaderOf: leaderOf(), promised: random.chance(0.3), forMs };
    case "pause":
    case "reset":
      return { kind, atMs, node, leaderOf: leaderOf(), forMs };
    case "wipe":
    case "unadopted":
      return { kind, atMs, node, forMs };
    case "quarantine":
      return { kind, atMs, node, group: random.below(groups), unheard: random.chance(0.5) };
    case "partition": {
      const shape = random.pick(SHAPES);
      return { kind, atMs, forMs, shape, links: linksOf(random, shape, nodes) };
    }
    case "clog": {
      const links = everyLink(nodes).filter(() => random.chance(0.3));
      return { kind, atMs, forMs, links, extraMs: random.between(1, electionTimeoutMs) };
    }
    case "clock":
      return { kind, atMs, node, byMs: random.between(-100_000, 100_000) };
    case "slow_disk":
      return { kind, atMs, node, forMs, extraMs: random.pick([5, 50, electionTimeoutMs]) };
    case "disk_full":
      return { kind, atMs, node, forMs, freeBytes: random.pick([0, 100, 3_000]) };
    case "sync_error":
    case "read_error":
      return { kind, atMs, node };
    case "rot":
      return { kind, atMs, node, place: random.next(), mask: 1 << random.below(8) };
    case "misdirected_write":
      return { kind, atMs, node, how: random.pick(["lost", "elsewhere"]) };
    case "membership": {
      const voters = random.shuffled([...Array(nodes).keys()]);
      return {
        kind,
        atMs,
        group: random.below(groups),
        voters: chooseVoters(random, voters, victims),
      };
    }
    case "transfer":
      return { kind, atMs, group: random.below(groups), to: node };
  }
}

/** Keeps a random number of the nodes, but enough that the victims are a minority. */
function chooseVoters(random: Prng, nodes: number[], victims: number): number[] {
  const minimum = Math.min(nodes.length, 2 * victims + 1);
  return nodes.slice(0, random.between(minimum, nodes.length)).sort((left, right) => left - right);
}

function everyLink(nodes: number): Link[] {
  const all = [...Array(nodes).keys()];
  return all.flatMap((from) => all.filter((to) => to !== from).map((to) => [from, to] as const));
}

/**
 * Returns the directed links that a network partition of the given shape cuts. The shape `deaf`
 * cuts all links to one node, and `mute` cuts all links from one node.
 */
export function linksOf(random: Prng, shape: Shape, nodes: number): Link[] {
  const links = everyLink(nodes);
  const order = random.shuffled([...Array(nodes).keys()]);
  /**
   * Returns the position of a node in a random order, which determines the node's side of the
   * network partition.
   */
  const position = (node: number) => order.indexOf(node);
  const border = random.between(1, Math.max(1, nodes - 1));
  const side = (node: number) => position(node) < border;
  switch (shape) {
    case "split":
      return links.filter(([from, to]) => side(from) !== side(to));
    case "one_way":
      return links.filter(([from, to]) => side(from) && !side(to));
    case "bridge": {
      const left = (node: number) => position(node) <= Math.ceil(nodes / 2);
      return links.filter((link) => !link.includes(order[0]) && left(link[0]) !== left(link[1]));
    }
    case "ring":
      return links.filter(([from, to]) => {
        const distance = Math.abs(position(from) - position(to));
        return distance !== 1 && distance !== nodes - 1;
      });
    case "isolate":
      return links.filter((link) => link.includes(order[0]));
    case "deaf":
      return links.filter(([, to]) => to === order[0]);
    case "mute":
      return links.filter(([from]) => from === order[0]);
  }
}
