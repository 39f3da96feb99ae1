/**
 * PURE. This module advises on former servers. `trilog recover` keeps only one manager, so every other
 * `trilog server` remains in the metadata as a broker without a manager. Such a server must not run
 * with its old manager, which belongs to the lost majority and keeps its broker from registering.
 */

import { wasRecovered } from "../../../manager/metadata/recovery_skip.ts";
import type { BrokerStatus } from "../../../protocol/mod.ts";
import { codeAndLevel } from "../catalog/mod.ts";
import type { Evidence, Finding } from "../evidence.ts";
import { isPartOfServer, serverOf } from "../reports/growth.ts";

type ServerEvidence = Pick<Evidence, "status" | "directories">;

export const OLD_MANAGER_REMEDY =
  "move manager/ out of its data directory but keep broker/, and start it with a recovered " +
  "server's address in --join";

/** Returns the first broker of the former server that ran the named broker, or null if none did. */
export function formerServerOf(id: string, evidence: ServerEvidence): BrokerStatus | null {
  const { status, directories } = evidence;
  if (!wasRecovered(status.version)) return null;
  const named = (name: string) => status.brokers.find((broker) => broker.id === name);
  const broker = named(id);
  if (broker === undefined || status.managers.some((one) => one.id === serverOf(broker, status))) {
    return null;
  }
  if (!status.managers.some((manager) => isPartOfServer(manager, status))) return null;
  const first = named(id.replace(/-\d+$/, "")) ?? broker;
  const directory = directories?.get(first.id);
  return directory === undefined || /[/\\]broker$/.test(directory) ? first : null;
}

/** Returns whether a dead broker's server runs with its data, and with a manager that is no member. */
export function runsOldManager(id: string, evidence: Evidence): boolean {
  const server = formerServerOf(id, evidence);
  if (server === null || server.alive) return false;
  const { broker, manager } = evidence.contacts.get(server.id)?.identities ?? {};
  return broker === server.replicaId && manager !== undefined &&
    evidence.status.managers.every(({ replicaId }) => replicaId !== manager);
}

/** `impact` describes what the absence of the broker means for the partitions. */
export function oldManagerFinding(
  id: string,
  impact: string,
  { contacts, ageMs }: Evidence,
): Finding {
  return {
    ...codeAndLevel("server_down"),
    subject: id,
    text: `Broker ${id} counts as dead, because its server still runs the manager from before ` +
      `\`trilog recover\`; ${impact}`,
    fact: "the server answers with its old broker, and with a manager that is no longer a member",
    ageMs: contacts.get(id)?.ageMs ?? ageMs,
    advice: `Stop the server, ${OLD_MANAGER_REMEDY}. Do that before you recover any ` +
      "partition with `trilog cluster recover`, because this server's replicas may have messages " +
      "that the others lack",
    command: null,
  };
}
