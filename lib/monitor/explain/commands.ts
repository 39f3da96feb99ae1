/**
 * PURE. This module builds the shell commands that a diagnosis recommends as remedies. The commands
 * can be pasted as they are, except that the user must replace the placeholders in capital letters.
 */

import type { BrokerStatus, ClusterStatus, ManagerStatus } from "../../queue/protocol/mod.ts";
import type { Evidence } from "./evidence.ts";

/** Returns a `trilog` command line that connects to the given managers. */
export function clientCommand(
  { managers }: Pick<ClusterStatus, "managers">,
  args: string,
): string {
  return `trilog ${args} --bootstrap ${managers.map(({ address }) => address).join()}`;
}

/** Returns the command that starts a broker. `directory` is the broker's data directory. */
export function startBrokerCommand(
  { managers }: Pick<ClusterStatus, "managers">,
  { id, address, rack }: Pick<BrokerStatus, "id" | "address" | "rack">,
  directory: string = "DIR",
): string {
  const rackFlags = rack === "" ? [] : [`--rack ${rack}`];
  const otherAddresses = managers.map((manager) => manager.address).filter((candidate) =>
    candidate !== address
  );
  // If a manager has the broker's address, both belong to one `trilog server`, whose data directory
  // has a subdirectory for each role.
  const args = otherAddresses.length === managers.length
    ? [
      "broker",
      `--id ${id}`,
      `--listen ${address}`,
      ...rackFlags,
      `--managers ${otherAddresses.join()}`,
    ]
    : ["server", `--listen ${address}`, ...rackFlags, ...joinFlags(otherAddresses)];
  const data = args[0] === "server" ? directory.replace(/[/\\]broker$/, "") : directory;
  return ["trilog", ...args, `--data ${shellQuote(data)}`].join(" ");
}

/**
 * Returns the command that starts a manager, or the whole server if a broker has the same address.
 */
export function startManagerCommand(
  { id, address }: Pick<ManagerStatus, "id" | "address">,
  { status, directories, pages }: Pick<Evidence, "status" | "directories" | "pages">,
): string {
  const broker = status.brokers.find((candidate) => candidate.address === address);
  if (broker !== undefined) return startBrokerCommand(status, broker, directories?.get(broker.id));
  const peers = status.managers.map((candidate) => `${candidate.id}=${candidate.address}`).join();
  const http = pages?.has(id) ? ` --http ${pages.get(id)}` : "";
  const data = shellQuote(directories?.get(id) ?? "DIR");
  return `trilog manager --id ${id} --listen ${address} --peers ${peers}${http} --data ${data}`;
}

function joinFlags(otherAddresses: readonly string[]): string[] {
  return otherAddresses.length === 0 ? [] : [`--join ${otherAddresses.join()}`];
}

/** Quotes a text for the shell if necessary. */
function shellQuote(text: string): string {
  return /^[\w@%+=:,./-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;
}

/**
 * Returns the command that adds a new server to the cluster. `excludedId` is the name of a lost
 * server, whose address is omitted.
 */
export function joinServerCommand(
  { managers }: Pick<ClusterStatus, "managers">,
  excludedId?: string,
): string {
  const otherAddresses = managers.filter(({ id }) => id !== excludedId).map(({ address }) =>
    address
  );
  return `trilog server --listen HOST:PORT --join ${otherAddresses.join()} --data DIR`;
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
  if (role !== "server") return `pkill -CONT -f '${role} --id ${id} '`;
  return `kill -CONT $(cat ${shellQuote(`${directories?.get(id) ?? "DIR/broker"}/lock`)})`;
}
