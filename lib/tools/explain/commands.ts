/** PURE. Commands that findings advise, to be copied as they are; words in capitals are to be filled in. */

import type { BrokerStatus, ClusterStatus, ManagerStatus } from "../../queue/protocol/mod.ts";
import type { Evidence } from "./evidence.ts";

/** A command of `trilog` that asks these managers. */
export function clientCommand(
  { managers }: Pick<ClusterStatus, "managers">,
  words: string,
): string {
  return `trilog ${words} --bootstrap ${managers.map(({ address }) => address).join()}`;
}

/** `directory`: where it has its data. */
export function startBroker(
  { managers }: Pick<ClusterStatus, "managers">,
  { id, address, rack }: Pick<BrokerStatus, "id" | "address" | "rack">,
  directory: string = "DIR",
): string {
  const ofRack = rack === "" ? [] : [`--rack ${rack}`];
  const others = managers.map((manager) => manager.address).filter((one) => one !== address);
  // A manager at the same address is a part of the same server, which has a directory for each.
  const words = others.length === managers.length
    ? ["broker", `--id ${id}`, `--listen ${address}`, ...ofRack, `--managers ${others.join()}`]
    : ["server", `--listen ${address}`, ...ofRack, ...joining(others)];
  const data = words[0] === "server" ? directory.replace(/[/\\]broker$/, "") : directory;
  return ["trilog", ...words, `--data ${shellWord(data)}`].join(" ");
}

/** A manager at the address of a broker is a part of that server. */
export function startManager(
  { id, address }: Pick<ManagerStatus, "id" | "address">,
  { status, directories, pages }: Pick<Evidence, "status" | "directories" | "pages">,
): string {
  const broker = status.brokers.find((one) => one.address === address);
  if (broker !== undefined) return startBroker(status, broker, directories?.get(broker.id));
  const peers = status.managers.map((one) => `${one.id}=${one.address}`).join();
  const http = pages?.has(id) ? ` --http ${pages.get(id)}` : "";
  const data = shellWord(directories?.get(id) ?? "DIR");
  return `trilog manager --id ${id} --listen ${address} --peers ${peers}${http} --data ${data}`;
}

function joining(others: readonly string[]): string[] {
  return others.length === 0 ? [] : [`--join ${others.join()}`];
}

/** As it can be pasted. */
function shellWord(text: string): string {
  return /^[\w@%+=:,./-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;
}

/** A new server for this cluster; `without`: the name of one that is gone. */
export function joinServer(
  { managers }: Pick<ClusterStatus, "managers">,
  without?: string,
): string {
  const others = managers.filter(({ id }) => id !== without).map(({ address }) => address);
  return `trilog server --listen HOST:PORT --join ${others.join()} --data DIR`;
}

/** For the machine that a stopped process runs on. A server's command line may name nothing. */
export function resumeProcess(
  role: "broker" | "manager" | "server",
  id: string,
  directories: Evidence["directories"],
): string {
  if (role !== "server") return `pkill -CONT -f '${role} --id ${id} '`;
  return `kill -CONT $(cat ${shellWord(`${directories?.get(id) ?? "DIR/broker"}/lock`)})`;
}
