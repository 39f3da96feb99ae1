/** PURE. This module reports the servers that are running out of disk space, and its effect on compaction. */

import { roundedSize } from "../../base/text/units.ts";
import type { PartitionStatus } from "../../queue/protocol/mod.ts";
import { codeAndLevel, type FindingCode, FINDINGS } from "./catalog/mod.ts";
import { isUserPartition } from "./cluster_state.ts";
import { clientCommand } from "./commands.ts";
import type { Contact, Evidence, Finding } from "./evidence.ts";

/** A manager that runs without a broker reports only its free space. */
export function hasFullDisk(contact: Contact | undefined): boolean {
  return contact?.disk?.isFull || (contact?.freeBytes ?? Infinity) < FINDINGS.disk_full.threshold;
}

export function explainDisks({ status, contacts, stale }: Evidence): Finding[] {
  return [...contacts].flatMap(([id, contact]): Finding[] => {
    const problem = worstProblemOf(id, contact);
    if (problem === null) return [];
    // A manager stores no messages, so shorter retention is advised only for a broker. It cannot be
    // changed while the managers have no majority.
    const broker = stale ? undefined : status.brokers.find((candidate) => candidate.id === id);
    const largest = status.partitions.filter(isUserPartition).filter(({ voters }) =>
      voters.includes(broker?.replicaId ?? "")
    )
      .reduce<PartitionStatus | null>(
        (largestSoFar, candidate) =>
          candidate.sizeBytes > (largestSoFar?.sizeBytes ?? 0) ? candidate : largestSoFar,
        null,
      );
    return [{
      ...codeAndLevel(problem.code),
      subject: id,
      text: problem.text,
      fact: `${id} reported this in its metrics`,
      ageMs: contact.ageMs,
      advice: largest === null
        ? "Free some disk space"
        : `Free some disk space, or reduce the retention of ${largest.topic}, which has the ` +
          "largest partition on this server. A lower limit also deletes unread messages and " +
          "unfinished jobs",
      command: largest === null
        ? null
        : clientCommand(status, `topic alter ${largest.topic} --retention-bytes SIZE`),
    }];
  });
}

function worstProblemOf(
  id: string,
  { freeBytes, disk }: Contact,
): { code: FindingCode; text: string } | null {
  if (disk?.isFull) {
    const text = `The disk of ${id} is full, so the server refuses new messages and keys`;
    return { code: "disk_refuses_data", text };
  }
  const consequence = "and the server refuses writes when the disk is full";
  if (freeBytes !== null && freeBytes < FINDINGS.disk_low.threshold) {
    return {
      code: freeBytes < FINDINGS.disk_full.threshold ? "disk_full" : "disk_low",
      text: `The disk of ${id} has ${roundedSize(freeBytes)} left, ${consequence}`,
    };
  }
  if (disk === undefined || disk.usedRatio < FINDINGS.disk_nearly_full.threshold) return null;
  const text = `The disk of ${id} is ${Math.floor(100 * disk.usedRatio)} % full, ${consequence}`;
  return { code: "disk_nearly_full", text };
}

export function explainBlockedCompactions({ contacts }: Evidence, topic?: string): Finding[] {
  return [...contacts].flatMap(([id, { disk, ageMs }]) =>
    (disk?.blockedCompactions ?? []).filter((blocked) => blocked.topic === (topic ?? blocked.topic))
      .map(({ topic, partition, missingBytes }) => ({
        ...codeAndLevel("compaction_lacks_space"),
        subject: topic,
        text:
          `Compaction cannot free space in ${topic}/${partition}, because the messages that it ` +
          "must copy first do not fit",
        fact: `${id} reported this in its metrics`,
        ageMs,
        advice: `Free at least ${
          roundedSize(missingBytes)
        } on each server that stores the partition`,
        command: null,
      }))
  );
}
