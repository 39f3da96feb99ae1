/**
 * PURE. This module builds the shell commands that a diagnosis recommends as remedies. The commands
 * can be pasted as they are, except that the user must replace the placeholders in capital letters.
 * A server's command is quoted for the system of that server, which its data directory reveals.
 */

import type { BrokerStatus, ClusterStatus, ManagerStatus } from "../../../protocol/mod.ts";
import type { Evidence, ServerFlags } from "../evidence.ts";
import { formerServerOf } from "./former_servers.ts";
import { isPartOfServer, serverOf } from "../reports/growth.ts";
import { joinListFor } from "../findings/join_lists.ts";
import { isSuspended } from "../findings/outage.ts";
import { flagWord, type Shell, shellOfPath, shellWord } from "../../../base/text/shell_words.ts";

/** Without the others' values of these flags, a new server would be refused or less protected. */
const SHARED_FLAGS = ["token-file", "insecure", "tls-ca", "memory", "start-closed"];
const CERTIFICATE_FLAGS = ["tls-cert", "tls-key"];

/** Returns a `trilog` command line that connects to the given managers. */
export function clientCommand(
  { managers }: Pick<ClusterStatus, "managers">,
  args: string,
): string {
  const addresses = new Set(managers.map(({ address }) => address));
  return `trilog ${args} --bootstrap ${[...addresses].join()}`;
}

/** What is known about how the servers were started. */
type StartEvidence =
  & Pick<Evidence, "status" | "directories" | "pages" | "flags">
  & Partial<Pick<Evidence, "contacts">>;

/**
 * Returns the command that starts a broker, or the whole server if a manager has its address. For a
 * former server, it returns the command that starts its replacement.
 */
export function startBrokerCommand(
  { id, address, rack }: Pick<BrokerStatus, "id" | "address" | "rack">,
  evidence: StartEvidence,
): string {
  const formerServer = formerServerOf(id, evidence);
  if (formerServer !== null) return replaceFormerServerCommand(formerServer, evidence);
  const { status, directories, flags } = evidence;
  const { managers } = status;
  const { listen = address, ...otherFlags } = flags?.get(id) ?? inferredFlags(id, status);
  const shell = shellOfPath(directories?.get(id));
  const listenFlags = flagTexts({ listen, ...rack === "" ? {} : { rack } }, shell);
  const otherAddresses = managers.map((manager) => manager.address).filter((candidate) =>
    candidate !== address
  );
  // If a manager has the broker's address, both belong to one `trilog server`, whose data directory
  // has a subdirectory for each role. Without `--id`, it would take a new name on an empty disk.
  const args = otherAddresses.length === managers.length
    ? ["broker", flagWord("id", id, shell), ...listenFlags, `--managers ${otherAddresses.join()}`]
    : [
      "server",
      flagWord("id", id, shell),
      ...listenFlags,
      ...joinFlags(joinListFor(address, evidence)),
    ];
  const directory = directories?.get(id) ?? "DIR";
  const data = args[0] === "server" ? directory.replace(/[/\\]broker$/, "") : directory;
  return ["trilog", ...args, ...flagTexts({ data, ...otherFlags }, shell)].join(" ");
}

/** `--join` omits the server itself, so that several replacements cannot bootstrap a new cluster. */
function replaceFormerServerCommand(
  { id, address, rack }: BrokerStatus,
  { status, flags, directories }: StartEvidence,
): string {
  const known = flags?.get(id) ?? inferredFlags(id, status);
  const all = { id, listen: address, ...rack === "" ? {} : { rack }, ...known };
  const own = flagTexts(all, shellOfPath(directories?.get(id)));
  const join = joinFlags(status.managers.map((manager) => manager.address));
  return ["trilog server", ...own, ...join, "--data EMPTY_DIR"].join(" ");
}

/**
 * Returns the command that starts a manager, or the whole server if a broker has the same address.
 */
export function startManagerCommand(
  { id, address }: Pick<ManagerStatus, "id" | "address">,
  evidence: StartEvidence,
): string {
  const { status, directories, pages, flags } = evidence;
  const atAddress = status.brokers.filter((candidate) => candidate.address === address);
  const broker = atAddress.find((candidate) => candidate.id === id) ?? atAddress.at(0);
  if (broker !== undefined) return startBrokerCommand(broker, evidence);
  const peers = status.managers.map((candidate) => `${candidate.id}=${candidate.address}`).join();
  const { listen = address, http = pages?.get(id), ...otherFlags } = flags?.get(id) ?? {};
  const data = directories?.get(id) ?? "DIR";
  const all = { id, listen, peers, ...http === undefined ? {} : { http }, data, ...otherFlags };
  return ["trilog manager", ...flagTexts(all, shellOfPath(data))].join(" ");
}

/**
 * Infers `--cores` for a server whose flags are not known, because it would otherwise drain its
 * additional brokers.
 */
function inferredFlags(id: string, status: ClusterStatus): ServerFlags {
  const numbers = status.brokers
    .filter((broker) => broker.id !== id && serverOf(broker, status) === id)
    .map((broker) => Number(broker.id.slice(id.length + 1)));
  return numbers.length === 0 ? {} : { cores: String(Math.max(...numbers)) };
}

function flagTexts(flags: ServerFlags, shell: Shell): string[] {
  return Object.entries(flags).map(([name, value]) => flagText(name, value, shell));
}

function flagText(name: string, value: string, serverShell: Shell): string {
  // The flags may be known while the data directory is not.
  const shell = serverShell === "posix" ? shellOfPath(value) : serverShell;
  if (value === "true") return shellWord(`--${name}`, shell);
  return value === "false" ? shellWord(`--${name}=false`, shell) : flagWord(name, value, shell);
}

function joinFlags(addresses: readonly string[]): string[] {
  return addresses.length === 0 ? [] : [`--join ${addresses.join()}`];
}

/**
 * Returns the command that adds a new server to the cluster. `excludedId` is the name of a lost
 * server, whose place in the list the new one takes.
 */
export function joinServerCommand(
  { status: { managers, brokers }, flags, directories }: StartEvidence,
  excludedId?: string,
): string {
  const addresses = managers.map(({ id, address }) => id === excludedId ? "HOST:PORT" : address);
  const known = managers.map(({ id }) => flags?.get(id)).find((one) => one !== undefined) ?? {};
  const shell = shellOfPath(directories?.values().next().value);
  const inherited = Object.entries(known).flatMap(([name, value]) => {
    if (SHARED_FLAGS.includes(name)) return flagText(name, value, shell);
    return CERTIFICATE_FLAGS.includes(name) ? flagText(name, "FILE", shell) : [];
  });
  const command = `trilog server --listen HOST:PORT --join ${addresses.join()} --data DIR`;
  const rack = brokers.find(({ id }) => id === excludedId)?.rack || "ZONE";
  const rackFlags = brokers.some(({ rack }) => rack !== "") ? [flagText("rack", rack, shell)] : [];
  return [command, ...rackFlags, ...inherited].join(" ");
}

/** Returns the command that starts a manager, or resumes it if it is suspended. */
export function reviveManagerCommand(manager: ManagerStatus, evidence: Evidence): string {
  if (!isSuspended(manager.id, evidence)) return startManagerCommand(manager, evidence);
  const role = isPartOfServer(manager, evidence.status) ? "server" : "manager";
  return resumeProcessCommand(role, manager.id, evidence.directories);
}

/**
 * Returns the command that resumes a suspended process, to be run on that process's machine. A
 * server is found through its lock file, because its command line may contain no id.
 */
export function resumeProcessCommand(
  role: "broker" | "manager" | "server",
  id: string,
  directories: Evidence["directories"],
): string {
  if (role !== "server") return `pkill -CONT -f '${role} --id ${id}( |$)'`;
  return `kill -CONT $(cat ${shellWord(`${directories?.get(id) ?? "DIR/broker"}/lock`)})`;
}
