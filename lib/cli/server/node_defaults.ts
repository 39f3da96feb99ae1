/**
 * This module derives the flags that the command line of a node omits. A node here is an ATM,
 * a node of `trilog kv`, a manager or a broker. On one machine its name is enough, because each of
 * the names `a1`, `k1`, `m1`, `b1` and so on has a fixed port. Where those ports cannot apply, a
 * node that has joined a cluster takes its peers from its directory.
 */

import { TrilogError } from "../../base/errors.ts";
import { listed } from "../../base/text/listed.ts";
import { isWildcard } from "../../consensus/net/addresses/address.ts";
import type { Member } from "../../terminal/flags.ts";

export type NodeProgram = "atm" | "kv" | "manager" | "broker";

/** Manager N listens on this port + N. The other ports of a queue cluster are offsets from it. */
export const BASE_PORT = 9_000;
export const BROKER_PORT_OFFSET = 100;
export const HTTP_PORT_OFFSET = 200;
export const MAX_LOCAL_BROKERS = 90;
export const LOCAL_HOST = "127.0.0.1";

const LOCAL_NODES = {
  atm: { basePort: 7_000, count: 3 },
  kv: { basePort: 6_000, count: 3 },
  manager: { basePort: BASE_PORT, count: 3 },
  broker: { basePort: BASE_PORT + BROKER_PORT_OFFSET, count: MAX_LOCAL_BROKERS },
} as const;

/** The flags as the user gave them. */
interface GivenFlags {
  readonly id: string | undefined;
  readonly listen: string | undefined;
  readonly data: string | undefined;
  readonly advertise?: string | undefined;
  readonly peers?: readonly Member[] | undefined;
  readonly managers?: readonly string[] | undefined;
}

/** The members that a data directory lists. */
export interface StoredPeers {
  /** Those that the node last knew. */
  readonly members: readonly Member[];
  /** Those that bootstrapped the cluster. The list is empty if the node joined later. */
  readonly founders: readonly Member[];
}

export const NO_STORED_PEERS: StoredPeers = { members: [], founders: [] };

export interface NodePlan {
  readonly program: NodeProgram;
  readonly id: string;
  readonly listen: string;
  readonly data: string;
  /** The members of the node's Raft group. For a broker they are its managers. */
  readonly peers: readonly Member[];
  /** The members that the node's directory lists. They are read only if a default depends on them. */
  readonly storedMembers: readonly Member[];
  /** Which values are derived. The peers count only if they are the {@link localNodes}. */
  readonly isDefault: Readonly<Record<"listen" | "data" | "peers", boolean>>;
}

/** Returns the nodes whose names have a port. */
export function localNodes(program: NodeProgram): Member[] {
  const { basePort, count } = LOCAL_NODES[program];
  return Array.from({ length: count }, (_, at) => ({
    name: `${program[0]}${at + 1}`,
    address: `${LOCAL_HOST}:${basePort + at + 1}`,
  }));
}

/** Returns the address of a manager's HTTP API, given the manager's own local address. */
export function localHttpAddress(address: string): string {
  return `${LOCAL_HOST}:${Number(address.split(":")[1]) + HTTP_PORT_OFFSET}`;
}

/** Returns whether the list has a member with this name and this address. */
export function includesMember(members: readonly Member[], { name, address }: Member): boolean {
  return members.some((member) => member.name === name && member.address === address);
}

/** Formats members as the value of `--peers`. */
export function peersText(members: readonly Member[]): string {
  return members.map(({ name, address }) => `${name}=${address}`).sort().join();
}

/**
 * The prefix keeps a node out of a project's own folder, such as `docs`, and avoids the device names
 * of Windows, such as `con`. The directory is not inside `trilog-data`, which `trilog server` and
 * `trilog up` refuse once other nodes have data in it.
 */
function defaultDirectory(id: string): string {
  return `trilog-${id}`;
}

/**
 * Completes the flags of a node. `peersIn` reads a data directory. Throws
 * one `usage` error that names every missing flag.
 */
export function planNode(
  program: NodeProgram,
  flags: GivenFlags,
  peersIn: (directory: string) => StoredPeers = () => NO_STORED_PEERS,
): NodePlan {
  const { id } = flags;
  const isBroker = program === "broker";
  const needsMembers = !isBroker && (flags.peers === undefined || flags.data === undefined);
  const stored = needsMembers && id !== undefined
    ? peersIn(flags.data ?? defaultDirectory(id))
    : NO_STORED_PEERS;
  const given = isBroker
    ? flags.managers?.map((address) => ({ name: address, address }))
    : flags.peers ?? rememberedPeers(program, flags, stored);
  const peers = given ?? localNodes(isBroker ? "manager" : program);
  const candidates = isBroker ? localNodes("broker").filter(() => peers.every(isLocal)) : peers;
  const address = candidates.find(({ name }) => name === id)?.address;
  const listen = flags.listen ?? address;
  // A broker is not listed anywhere, but the other nodes must listen where their peers expect them.
  const lacksPeers = !isBroker && given === undefined && !peers.some((peer) => {
    return (id ?? peer.name) === peer.name && (listen ?? peer.address) === peer.address;
  });
  const lacksListen = isBroker && listen === undefined &&
    (id !== undefined || candidates.length === 0);
  if (id === undefined || lacksPeers || lacksListen) {
    const missing = { "--id": id === undefined, "--listen": lacksListen, "--peers": lacksPeers };
    throw missingFlagsError(program, id, missing);
  }
  if (listen === undefined) {
    throw usage(program, `--peers does not include ${id}. ${joinAdvice(program, id)}`);
  }
  const isDefault = {
    listen: flags.listen === undefined,
    data: flags.data === undefined,
    peers: given === undefined,
  };
  const data = flags.data ?? defaultDirectory(id);
  return { program, id, listen, data, peers, storedMembers: stored.members, isDefault };
}

/**
 * Returns whether the node's name selects its port even if it last had another address. Omitting
 * `--peers` moves a node there, unless its default directory belongs to a cluster elsewhere.
 */
function usesLocalNodes(
  program: NodeProgram,
  { id, listen, data }: GivenFlags,
  { members, founders }: StoredPeers,
): boolean {
  const local = localNodes(program);
  const own = local.find(({ name }) => name === id);
  if (own === undefined || (listen ?? own.address) !== own.address) return false;
  if (data !== undefined || founders.length === 0) return true;
  const localFounders = founders.filter((founder) => includesMember(local, founder));
  return 2 * localFounders.length > Math.max(founders.length, local.length) ||
    members.some((member) => member.name !== id && includesMember(local, member));
}

/** Returns the stored members if they stand for `--peers`. They cannot if the flags move the node. */
function rememberedPeers(
  program: NodeProgram,
  flags: GivenFlags,
  stored: StoredPeers,
): readonly Member[] | undefined {
  const { id, listen, advertise } = flags;
  const own = stored.members.find(({ name }) => name === id);
  if (own === undefined || usesLocalNodes(program, flags, stored)) return undefined;
  // With --advertise, the stored address does not say where the node listens.
  const fitsFlags = advertise === undefined
    ? listen === undefined || listen === own.address || isWildcard(listen)
    : listen !== undefined;
  return fitsFlags ? stored.members : undefined;
}

function joinAdvice(program: NodeProgram, id: string): string {
  const command = program === "manager" ? "trilog cluster add-manager" : "member add";
  return `To add ${id} to a running cluster, list the members and ${id}=HOST:PORT in --peers, ` +
    `and then run \`${command} ${id}=HOST:PORT\``;
}

function isLocal({ address }: Member): boolean {
  return /^(127\.0\.0\.1|localhost):/.test(address);
}

function missingFlagsError(
  program: NodeProgram,
  id: string | undefined,
  isMissing: Record<string, boolean>,
): TrilogError {
  const missing = Object.keys(isMissing).filter((flag) => isMissing[flag]);
  const nodes = localNodes(program);
  const [first, last] = [nodes[0], nodes[nodes.length - 1]];
  const names = `${first.name} to ${last.name}`;
  const addresses = `${first.address} to ${last.address.split(":")[1]}`;
  const isUnknown = id !== undefined && !nodes.some(({ name }) => name === id);
  const cause = isUnknown ? `the name ${id} has no default port, so ` : "";
  const joining = isUnknown && program !== "broker" ? `${joinAdvice(program, id)}. ` : "";
  const condition = program === "broker" ? "If the managers are on this machine" : "On one machine";
  const client = program === "atm" || program === "kv"
    ? ". To run a client instead, give --connect HOST:PORT"
    : "";
  return usage(
    program,
    `${cause}${listed(missing)} ${
      missing.length === 1 ? "is" : "are"
    } missing. ${joining}${condition}, the names ` +
      `${names} need no other flag, and listen on ${addresses}: trilog ${program} --id ` +
      `${first.name}${client}`,
  );
}

function usage(program: NodeProgram, reason: string): TrilogError {
  return new TrilogError("usage", `Cannot run trilog ${program}: ${reason}`);
}
