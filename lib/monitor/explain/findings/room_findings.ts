/**
 * PURE. This module reports the replicas that the managers cannot create for lack of disk space, now or
 * after a loss. These are warnings, because the data is as safe as it would be without the attempt.
 */

import { counted } from "../../../base/text/units.ts";
import type { BrokerStatus, ClusterStatus } from "../../../protocol/mod.ts";
import { codeAndLevel } from "../catalog/mod.ts";
import { clientCommand } from "../remedies/commands.ts";
import type { Evidence, Finding } from "../evidence.ts";
import {
  deadServersOf,
  growthOf,
  listNames,
  MIN_FAULT_TOLERANT_VOTERS,
  serverOf,
} from "../reports/growth.ts";
import { type MissingRoom, missingRoomOf, ROOM_ADVICE } from "../remedies/missing_room.ts";
import { oldFilesAdvice } from "../remedies/recovery_room.ts";

/** Reports the space that is missing now, or else after the loss of a server. */
export function explainRoom(evidence: Evidence): Finding[] {
  const { status } = evidence;
  const missing = missingRoomOf(status);
  if (missing !== null) return [roomFinding("Replicas cannot be created", missing, evidence)];
  const findings = explainMissingReplicas(evidence);
  for (const [server, brokers] of costliestLosses(status)) {
    const afterLoss = missingRoomOf(status, brokers.map(({ id }) => id));
    if (afterLoss === null) continue;
    const lead = `If ${server} were lost, its replicas could not all be rebuilt`;
    return [roomFinding(lead, afterLoss, evidence), ...findings];
  }
  return findings;
}

/**
 * Returns the server that stores the most and the one with the most free space, with their brokers.
 * The managers' leader makes a diagnosis every second, so it cannot try the loss of every server.
 */
function costliestLosses(status: ClusterStatus): Map<string, BrokerStatus[]> {
  const servers = [...Map.groupBy(status.brokers, (broker) => serverOf(broker, status))];
  if (servers.length <= status.replicaCount) return new Map();
  const withMost = (bytesOf: (brokers: readonly BrokerStatus[]) => number) =>
    servers.reduce((most, one) => bytesOf(one[1]) > bytesOf(most[1]) ? one : most);
  return new Map([
    withMost((brokers) => brokers.reduce((sum, { usedBytes }) => sum + (usedBytes ?? 0), 0)),
    // The brokers of one server share its disk.
    withMost(([{ freeBytes }]) => freeBytes ?? 0),
  ]);
}

/** Reports the space that would be missing without the named brokers. */
export function explainRoomAfterLoss(brokers: readonly string[], evidence: Evidence): Finding[] {
  const missing = missingRoomOf(evidence.status, brokers);
  const lead = "The missing replicas could not all be rebuilt on the other servers";
  return missing === null ? [] : [roomFinding(lead, missing, evidence)];
}

function roomFinding(lead: string, { text }: MissingRoom, { status, ageMs }: Evidence): Finding {
  const dead = deadServersOf(status);
  return {
    ...codeAndLevel("replicas_lack_space"),
    subject: "cluster",
    text: `${lead}: ${text}`,
    fact: "the brokers' heartbeats show the sizes of the partitions and the free space",
    ageMs,
    advice: oldFilesAdvice(status) +
      (dead.length === 0
        ? ROOM_ADVICE
        : `Bring back ${listNames(dead)}, whose replicas then need no copy. Otherwise ` +
          ROOM_ADVICE.replace(/^./, (first) => first.toLowerCase())),
    command: null,
  };
}

/** Each such partition has all the replicas that are assigned to it, so no other finding shows it. */
function explainMissingReplicas({ status, ageMs }: Evidence): Finding[] {
  const { replicaCount, partitions } = status;
  const { length } = partitions.filter(({ replicas }) =>
    replicas.length >= MIN_FAULT_TOLERANT_VOTERS && replicas.length < replicaCount
  );
  if (length === 0) return [];
  // Other findings say what may fail while a server is dead or voters are missing.
  const mayOneFail = growthOf(status) === null && deadServersOf(status).length === 0;
  return [{
    ...codeAndLevel("replicas_not_raised"),
    subject: "cluster",
    text:
      `${length} of ${counted(partitions.length, "partition")} ${length === 1 ? "has" : "have"} ` +
      `fewer than ${replicaCount} replicas${mayOneFail ? ", so only one server may fail" : ""}`,
    fact: "the managers' metadata shows this",
    ageMs,
    advice: `The replicas are added while ${replicaCount} servers are running. To wait for them`,
    command: clientCommand(status, `cluster replicas ${replicaCount}`),
  }];
}
