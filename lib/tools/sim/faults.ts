/**
 * The faults of a simulation as plain data, drawn before it begins: a run is its seed, and a
 * failing one is made smaller by leaving faults out.
 *
 * One good copy always stays: what damages durable data (rot, misdirected writes, wiped disks,
 * failing reads and syncs) hits one node only, the victim, in clusters where the others form a
 * quorum without it; see {@link mayLoseOne}.
 */

import { Prng } from "../../base/prng.ts";
import {
  type DrawnKind,
  type FaultKind,
  ONE_BY_ONE,
  type SimOptions,
  sourceOf,
  type WorldOptions,
} from "./options.ts";

/** How many there are of what a fault may name, and what makes it long or short. */
type Sizes = Pick<SimOptions, "nodes" | "groups" | "electionTimeoutMs" | "victims">;

/** Nodes are numbered from 0, groups too. All times are virtual milliseconds. */
export interface Timed {
  readonly kind: string;
  readonly atMs: number;
}

/** The faults of a table that has the other fields of each kind. */
export type FaultOf<Fields, Kind extends keyof Fields = keyof Fields> = {
  [One in Kind]: Readonly<{ kind: One; atMs: number } & Fields[One]>;
}[Kind];

/** `leaderOf`: not that node but the leader of a group. */
export interface Aim {
  readonly node: number;
  readonly leaderOf?: number | null;
}

/** What all systems have. */
export interface SharedFields {
  /**
   * A process ends by SIGKILL and starts again. `promised`: not now but just after it next sent a vote
   * or an acknowledgement, when whatever it should have synced before is missing most; or just after
   * it stored a snapshot that its log has not adopted.
   */
  crash: Aim & { promised: boolean; forMs: number };
  /** The same together with its machine's power. */
  power: Aim & { promised: boolean; forMs: number };
  pause: Aim & { forMs: number };
  clock: { node: number; byMs: number };
  slow_disk: { node: number; forMs: number; extraMs: number };
  disk_full: { node: number; forMs: number; freeBytes: number };
  sync_error: { node: number };
  read_error: { node: number };
  /** `place` from 0 to 1 chooses among all durable bytes of the node. */
  rot: { node: number; place: number; mask: number };
  misdirected_write: { node: number; how: "lost" | "elsewhere" };
  /** The node loses its disk and returns under a new identity. */
  wipe: { node: number; forMs: number };
  /** Directed links that carry nothing. */
  partition: { forMs: number; links: Link[]; shape: Shape };
  /** Directed links that deliver late. */
  clog: { forMs: number; links: Link[]; extraMs: number };
  /** Processors that are short: processes run for `onMs` and stop for `offMs`, in turns. */
  starve: { nodes: number[]; forMs: number; onMs: number; offMs: number };
}

/** What groups on bare hosts have beside that. */
interface Fields extends SharedFields {
  /** The directory of a group is removed while the node is down. */
  delete_group: { node: number; group: number; forMs: number };
  /** The disk is copied while the node runs, and the copy is put back some time later. */
  put_back: { node: number; afterMs: number; forMs: number };
  /**
   * A node's connections to the others are reset and cannot be made again for a while, although all
   * processes live.
   */
  reset: Aim & { forMs: number };
  /**
   * A broker finds that its replica of a group has rotted and closes it; `unheard`: the others are
   * not notified.
   */
  quarantine: { node: number; group: number; unheard: boolean };
  /** The process ends after it stored the next snapshot that it receives, and before it adopts it. */
  unadopted: { node: number; forMs: number };
  /** A replica's state loses the effect of a command, while it follows. */
  diverge: { node: number; group: number };
  /** A server is restarted, and its reads are answered under a lease from then on, or not. */
  reads: { node: number; leases: boolean; forMs: number };
  /** A group's membership is asked to be these nodes. */
  membership: { group: number; voters: number[] };
  transfer: { group: number; to: number };
  /** A group of a bank or a store gets the next level. */
  level: { group: number };
  /** A broker hears of the next level: groups get it when it leads them and they are written to. */
  heard_level: { node: number };
}

export type SharedFault = FaultOf<SharedFields>;
export type Fault<Kind extends keyof Fields = keyof Fields> = FaultOf<Fields, Kind>;

export type Link = readonly [from: number, to: number];

export const SHAPES = ["split", "one_way", "bridge", "ring", "isolate", "deaf", "mute"] as const;
export type Shape = typeof SHAPES[number];

/** Whether a cluster of `nodes` goes on when one of them is lost. */
export function mayLoseOne(nodes: number): boolean {
  return nodes >= 3;
}

/** The faults of a seed, in the order of their times. */
export function scheduleOf(seed: number, options: SimOptions): Fault[] {
  const random = new Prng(seed ^ 0x5eed);
  const victim = random.below(options.nodes);
  const kinds = ONE_BY_ONE.filter((kind) => options.kinds.includes(kind))
    .filter((kind) => mayLoseOne(options.nodes) || !DAMAGING.includes(kind));
  const victims = victimsOf(seed, victim, options);
  const faults: Fault[] = [
    ...starvations(seed, options),
    ...manualFaults(seed, options, victim),
    ...rollingRestarts(seed, options),
    ...divergences(seed, options, victim),
    ...raises(seed, options),
    ...options.replacesMajority ? replacedMajority(random.fork(), victim, options.nodes) : [],
  ];
  const draw = (atMs: number) => drawFault(random, random.pick(kinds), atMs, victims(), options);
  return withDrawn(faults, random, options.electionTimeoutMs, { ...options, kinds }, draw);
}

/** `faults` and those that are drawn one after the other from `fromMs` on, in the order of their times. */
export function withDrawn<Made extends Timed>(
  faults: Made[],
  random: Prng,
  fromMs: number,
  { faultEveryMs, faultsMs, kinds }: WorldOptions & { readonly kinds: readonly string[] },
  draw: (atMs: number) => Made,
): Made[] {
  for (let atMs = fromMs; faultEveryMs !== null && kinds.length > 0;) {
    atMs += Math.ceil(random.next() * 2 * faultEveryMs);
    if (atMs >= faultsMs) break;
    faults.push(draw(atMs));
  }
  return faults.sort((left, right) => left.atMs - right.atMs);
}

/** Gives the node that the next damage hits. */
function victimsOf(seed: number, first: number, { nodes, victims }: SimOptions): () => number {
  if (victims === 1) return () => first;
  const random = sourceOf(seed, "victims");
  const second = (first + random.between(1, nodes - 1)) % nodes;
  return () => random.chance(0.5) ? first : second;
}

/** The servers of a store are restarted one after the other with another setting of its reads. */
function rollingRestarts(seed: number, options: SimOptions): Fault[] {
  if (!options.kinds.includes("reads") || options.faultEveryMs === null) return [];
  const random = sourceOf(seed, "reads");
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

/** A few times in which some or all nodes get only a part of their processors. */
export function starvations(
  seed: number,
  options: WorldOptions & { readonly nodes: number; readonly kinds: readonly string[] },
): Fault<"starve">[] {
  if (!options.kinds.includes("starve") || options.faultEveryMs === null) return [];
  const random = sourceOf(seed, "starve");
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

/** One or two times in which files of the victim are removed, or old ones put back. */
function manualFaults(seed: number, options: SimOptions, node: number): Fault[] {
  const { electionTimeoutMs, faultsMs, groups, nodes } = options;
  if (options.faultEveryMs === null || !mayLoseOne(nodes)) return [];
  const random = sourceOf(seed, "manual");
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

/** One to three times in which a replica of the victim gets a wrong state. */
function divergences(seed: number, options: SimOptions, node: number): Fault[] {
  const { faultEveryMs, faultsMs, groups, kinds, nodes } = options;
  if (!kinds.includes("diverge") || faultEveryMs === null || !mayLoseOne(nodes)) return [];
  const random = sourceOf(seed, "diverge");
  return Array.from({ length: random.between(1, 3) }, () => {
    const atMs = Math.floor(random.next() * faultsMs);
    return { kind: "diverge", atMs, node, group: random.below(groups) };
  });
}

/** Each group, or each broker, at a time of its own. */
function raises(seed: number, options: SimOptions): Fault[] {
  const { raisesLevel, system, groups, nodes, faultsMs } = options;
  if (!raisesLevel) return [];
  const random = sourceOf(seed, "level");
  const count = system === "queue" ? nodes : groups;
  return Array.from({ length: count }, (_, at) => {
    const atMs = random.below(faultsMs);
    return system === "queue"
      ? { kind: "heard_level", atMs, node: at }
      : { kind: "level", atMs, group: at };
  });
}

/**
 * A node misses that its group moves to others. Then one of its former fellows loses its replica and
 * begins again without a memory, and the two meet, cut off from the present members: together they
 * are a majority of the former ones.
 */
function replacedMajority(random: Prng, victim: number, nodes: number): Fault[] {
  const others = [...Array(nodes).keys()].filter((node) => node !== victim);
  const [late, stays, ...next] = random.shuffled(others);
  const members = (...voters: number[]) => voters.sort((left, right) => left - right);
  const cut = (atMs: number, forMs: number, from: number[], to: number[]): Fault => {
    const links = from.flatMap((one) => to.flatMap((two): Link[] => [[one, two], [two, one]]));
    return { kind: "partition", atMs, forMs, links, shape: "split" };
  };
  const leftMs = 1_500 + random.below(500);
  const goneMs = leftMs + 800 + random.below(600);
  const metMs = goneMs + 300 + random.below(300);
  return [
    { kind: "membership", atMs: 300, group: 0, voters: members(late, stays, victim) },
    cut(leftMs, 3_500, [late], [stays, ...next]),
    cut(leftMs, metMs - leftMs, [late], [victim]),
    { kind: "membership", atMs: leftMs + 10, group: 0, voters: members(stays, ...next) },
    { kind: "quarantine", atMs: goneMs, node: victim, group: 0, unheard: false },
    cut(metMs, 1_500, [victim], [stays, ...next]),
  ];
}

const DAMAGING: readonly FaultKind[] = [
  "sync_error",
  "read_error",
  "rot",
  "misdirected_write",
  "wipe",
  "quarantine",
];

/** Draws what a fault of a kind does; damaging ones hit the `victim`. */
export function drawFault(
  random: Prng,
  kind: DrawnKind,
  atMs: number,
  victim: number,
  { nodes, groups, electionTimeoutMs, victims }: Sizes,
): Fault {
  const node = DAMAGING.includes(kind) ? victim : random.below(nodes);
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
      return { kind, atMs, group: random.below(groups), voters: keepSome(random, voters, victims) };
    }
    case "transfer":
      return { kind, atMs, group: random.below(groups), to: node };
  }
}

/** So many that those damaged are a minority of them. */
function keepSome(random: Prng, nodes: number[], victims: number): number[] {
  const least = Math.min(nodes.length, 2 * victims + 1);
  return nodes.slice(0, random.between(least, nodes.length)).sort((left, right) => left - right);
}

function everyLink(nodes: number): Link[] {
  const all = [...Array(nodes).keys()];
  return all.flatMap((from) => all.filter((to) => to !== from).map((to) => [from, to] as const));
}

/** The directed links that a partition of some shape cuts. */
export function linksOf(random: Prng, shape: Shape, nodes: number): Link[] {
  const links = everyLink(nodes);
  const order = random.shuffled([...Array(nodes).keys()]);
  /** Position of a node in a random order: which side it is on. */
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
