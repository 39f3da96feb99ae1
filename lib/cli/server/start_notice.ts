/** This module writes what a node that relies on defaults prints at its start. */

import { listed } from "../../base/text/listed.ts";
import { LOCAL_SHELL } from "../../base/platform/shells.ts";
import { flagWord } from "../../base/text/shell_words.ts";
import { parseAddress } from "../../consensus/net/addresses/address.ts";
import { flagName } from "../../terminal/flags.ts";
import type { RunningPeer } from "./default_checks.ts";
import {
  includesMember,
  localHttpAddress,
  localNodes,
  type NodePlan,
  peersText,
} from "./node_defaults.ts";

type RawFlags = Readonly<Record<string, string | undefined>>;

/** The flags without which another process could not connect. */
const ACCESS_FLAGS = ["tokenFile", "tlsCa"];
/** The flags that every process of a cluster needs. */
const PROCESS_FLAGS = [
  ...ACCESS_FLAGS,
  "insecure",
  "tlsCert",
  "tlsKey",
  "raftHeartbeat",
  "electionTimeout",
];
/** The flags that every member of a Raft group needs. */
const MEMBER_FLAGS = ["peers", ...PROCESS_FLAGS, "reads", "lease", "startClosed"];
const BOOLEAN_FLAGS = ["insecure", "startClosed"];

export interface StartState {
  /** The absolute path of the data directory. */
  readonly directory: string;
  readonly http: string | undefined;
  /** Whether the node already belongs to a cluster. */
  readonly isMember: boolean;
  readonly running: readonly RunningPeer[];
}

/** Returns what the node has chosen, whom it waits for, and the commands that start them. */
export function startNotice(plan: NodePlan, state: StartState, rawFlags: RawFlags): string[] {
  const { id, listen } = plan;
  return [
    `${id} uses the address ${listen} and the data directory ${state.directory}`,
    ...movedLines(plan),
    ...pageLines(plan, state),
    ...waitingLines(plan, state, rawFlags),
    ...nextStepLines(plan, rawFlags),
  ];
}

/** A user who meant to start a new cluster with the same names learns here that it is the old one. */
function movedLines({ id, peers, storedMembers }: NodePlan): string[] {
  const moved = storedMembers.filter((member) =>
    peers.some(({ name }) => name === member.name) && !includesMember(peers, member)
  );
  return moved.length === 0 ? [] : [`${id} continues the cluster that had ${peersText(moved)}`];
}

function pageLines({ program, id }: NodePlan, { http }: StartState): string[] {
  if (http !== undefined) return [`${id} serves its web page at http://${http}`];
  if (program !== "manager") return [];
  const managers = localNodes(program);
  const { address } = managers.find(({ name }) => name === id) ?? managers[0];
  return [
    `${id} serves the dashboard only if you add --http, as in: --http ${localHttpAddress(address)}`,
  ];
}

/** Returns the members that are not running, and how many of them the cluster needs. */
function shortfallOf(
  { program, id, peers }: NodePlan,
  { isMember, running }: StartState,
): { readonly missing: string[]; readonly needed: number } {
  // A running cluster may have other members than the peers, as with `trilog up --managers 1`.
  const members = running.find(({ memberNames }) => memberNames.length > 0)?.memberNames ??
    peers.map(({ name }) => name);
  const missing = peers.filter(({ name, address }) =>
    (name !== id || program === "broker") && members.includes(name) &&
    !running.some((peer) => peer.address === address)
  ).map(({ name }) => name);
  // A new cluster needs all its members, and an existing one a majority.
  const exists = isMember || running.some(({ cluster }) => cluster !== null);
  const needed = missing.length - (exists ? Math.floor((members.length - 1) / 2) : 0);
  return { missing, needed };
}

function waitingLines(plan: NodePlan, state: StartState, rawFlags: RawFlags): string[] {
  const { program, id, peers, isDefault } = plan;
  const { isMember, running } = state;
  const isBroker = program === "broker";
  if (isBroker && !isDefault.peers) {
    const addresses = peers.map(({ address }) => address).join();
    return running.length > 0 ? [] : [`${id} waits for the managers at ${addresses}`];
  }
  const { missing, needed } = shortfallOf(plan, state);
  if (needed <= 0) return [];
  const awaited = `${needed < missing.length ? `${needed} of ` : ""}${listed(missing)}`;
  const shared = flagWords(rawFlags, MEMBER_FLAGS);
  const start = `trilog ${isBroker ? "manager" : program}`;
  const hosts = new Set(peers.map(({ address }) => parseAddress(address).hostname));
  const place = hosts.size > 1 ? "on its machine" : "in another terminal";
  return [
    `${id} waits for ${awaited}. Start ${missing.length > 1 ? "each" : "it"} ${place}:`,
    ...missing.map((name) => `  ${[start, flagWord("id", name), ...shared].join(" ")}`),
    // Unlike the members of a Raft group, a broker does not store its addresses.
    ...isBroker && isMember && running.length === 0
      ? [`If its managers run elsewhere, restart ${id} with --managers and --listen.`]
      : [],
  ];
}

function nextStepLines({ program, peers, isDefault }: NodePlan, rawFlags: RawFlags): string[] {
  const addresses = peers.map(({ address }) => address).join();
  const command = (words: string, flags: readonly string[]) =>
    `  ${[`trilog ${words}`, ...flagWords(rawFlags, flags)].join(" ")}`;
  if (program === "kv") {
    return [
      "Clients need --connect, or they use the store of a queue cluster:",
      command(`kv --connect ${addresses}`, ACCESS_FLAGS),
    ];
  }
  if (program !== "manager" || !isDefault.peers) return [];
  return [
    "Topics need at least three brokers, such as b1, b2 and b3:",
    command("broker --id b1", PROCESS_FLAGS),
  ];
}

function flagWords(rawFlags: RawFlags, names: readonly string[]): string[] {
  return names.flatMap((name) => {
    const value = rawFlags[name];
    if (name === "startClosed" && value === "false") return "--no-start-closed";
    if (BOOLEAN_FLAGS.includes(name)) return value === "true" ? `--${flagName(name)}` : [];
    return value === undefined ? [] : flagWord(flagName(name), value, LOCAL_SHELL);
  });
}
