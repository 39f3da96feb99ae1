/** PURE. Commands that findings advise, to be copied as they are; words in capitals are to be filled in. */

import type { BrokerStatus, ClusterStatus } from "../../queue/protocol/mod.ts";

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
export function resumeBroker({ id }: Pick<BrokerStatus, "id">, isOfServer: boolean): string {
  return isOfServer ? "kill -CONT $(cat DIR/broker/lock)" : `pkill -CONT -f 'broker --id ${id} '`;
}
