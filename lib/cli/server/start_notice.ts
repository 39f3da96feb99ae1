/** This module writes what a node that relies on defaults prints at its start. */

import { listed } from "../../base/text/listed.ts";
import { LOCAL_SHELL } from "../../base/platform/shells.ts";
import { flagWord } from "../../base/text/shell_words.ts";
import { flagName } from "../../terminal/flags.ts";
import type { RunningPeer } from "./default_checks.ts";
import type { NodePlan } from "./node_defaults.ts";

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
    ...state.http === undefined ? [] : [`${id} serves its web page at http://${state.http}`],
    ...waitingLines(plan, state, rawFlags),
    ...nextStepLines(plan, rawFlags),
  ];
}

function waitingLines(plan: NodePlan, { isMember, running }: StartState, rawFlags: RawFlags) {
  const { program, id, peers, isDefault } = plan;
  const isBroker = program === "broker";
  if (isBroker && !isDefault.peers) {
    const addresses = peers.map(({ address }) => address).join();
    return running.length > 0 ? [] : [`${id} waits for the managers at ${addresses}`];
  }
  // A running cluster may have other members than the peers, as with `trilog up --managers 1`.
  const members = running.find(({ memberNames }) => memberNames.length > 0)?.memberNames ??
    peers.map(({ name }) => name);
  const missing = peers.filter(({ name, address }) =>
    (name !== id || isBroker) && members.includes(name) &&
    !running.some((peer) => peer.address === address)
  ).map(({ name }) => name);
  // A new cluster needs all its members, and an existing one a majority.
  const exists = isMember || running.some(({ cluster }) => cluster !== null);
  const needed = missing.length - (exists ? Math.floor((members.length - 1) / 2) : 0);
  if (needed <= 0) return [];
  const awaited = `${needed < missing.length ? `${needed} of ` : ""}${listed(missing)}`;
  const shared = flagWords(rawFlags, MEMBER_FLAGS);
  const start = `trilog ${isBroker ? "manager" : program}`;
  return [
    `${id} waits for ${awaited}. Start ${missing.length > 1 ? "each" : "it"} in another terminal:`,
    ...missing.map((name) => `  ${[start, flagWord("id", name), ...shared].join(" ")}`),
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
    if (BOOLEAN_FLAGS.includes(name)) return value === "true" ? `--${flagName(name)}` : [];
    return value === undefined ? [] : flagWord(flagName(name), value, LOCAL_SHELL);
  });
}
