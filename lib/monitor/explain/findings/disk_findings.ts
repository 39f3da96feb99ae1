/** PURE. This module reports the servers that are running out of disk space, and its effect on compaction. */

import { roundedDuration, roundedSize } from "../../../base/text/units.ts";
import { codeAndLevel, type FindingCode, FINDINGS } from "../catalog/mod.ts";
import { clientCommand, startBrokerCommand } from "../remedies/commands.ts";
import { diskContentsOf } from "../remedies/disk_contents.ts";
import type { Contact, Evidence, Finding } from "../evidence.ts";
import { deadServersOf, listNames } from "../reports/growth.ts";
import { oldFilesAdvice } from "../remedies/recovery_room.ts";
import { disksOf } from "../reports/shared_disks.ts";
import { COORDINATOR_TOPIC } from "../../../protocol/mod.ts";
import type { Writer } from "../../../protocol/cluster/disk_writers.ts";
import { argumentWord } from "../../../base/text/shell_words.ts";

type Remedy = Pick<Finding, "advice" | "command">;

const GROWTH_ADVICE =
  "More servers would share the partitions (see docs/operations/changing-a-cluster.md#add-a-server). ";

const REFUSALS: Readonly<Record<Writer, string>> = {
  streams: "is full apart from its reserved space (--disk-margin), so the server refuses " +
    "messages that no work group reads, but still accepts jobs and keys",
  jobs: "is full apart from half of its reserved space (--disk-margin), so the server refuses " +
    "new messages, jobs and keys, but still lets workers finish their jobs",
  steps: "is full, so the server refuses new messages and keys, and jobs that send messages wait",
  transit: "is full, so the server refuses new messages and keys",
};

const PIPELINE_ADVICE =
  "If jobs write more data than they free, the disk stays full, so check that the topics to " +
  "which jobs send have workers or retention limits. ";

/** A manager that runs without a broker reports only its free space. */
export function hasFullDisk(contact: Contact | undefined): boolean {
  return contact?.disk?.isFull || (contact?.freeBytes ?? Infinity) < FINDINGS.disk_full.threshold;
}

export function explainDisks(evidence: Evidence): Finding[] {
  return disksOf(evidence).flatMap((disk): Finding[] => {
    const { name: id, reporter, contact } = disk;
    const problem = worstProblemOf(id, contact);
    if (problem === null) return [];
    // No topic can be changed while the managers have no majority.
    const contents = evidence.stale ? null : diskContentsOf(disk, evidence);
    // Moving replicas takes time and space, and up to three servers each hold all the data.
    const mayGrow = contents !== null && !hasFullDisk(contact) &&
      evidence.status.brokers.length >= 3;
    const { advice, command } = afterRevival(evidence, {
      advice: (mayGrow ? GROWTH_ADVICE : "") + (contents?.advice ?? "Free some disk space"),
      command: contents?.command ?? null,
    });
    return [{
      ...codeAndLevel(problem.code),
      subject: id,
      text: problem.text,
      fact: `${reporter} reported this in its metrics${contents ? `, and ${contents.fact}` : ""}`,
      ageMs: contact.ageMs,
      advice: oldFilesAdvice(evidence.status) + (stopsPipelines(contact) ? PIPELINE_ADVICE : "") +
        advice,
      command,
    }];
  });
}

function stopsPipelines({ disk }: Contact): boolean {
  return disk?.lastRefused === "steps" || (disk?.lastRefused === "transit" && disk.marginBytes > 0);
}

export function explainDiskGrowth(evidence: Evidence): Finding[] {
  return disksOf(evidence).flatMap(({ name, reporter, contact: { disk, ageMs } }): Finding[] => {
    if (!disk?.forecast || disk.forecast.seconds >= FINDINGS.disk_filling.threshold) return [];
    const { cause, ...remedy } = causeOfGrowth(disk.forecast.topic, evidence);
    const time = roundedDuration(1_000 * disk.forecast.seconds);
    return [{
      ...codeAndLevel("disk_filling"),
      subject: name,
      text:
        `The disk of ${name} will be full in ${time} at its present growth, mostly because of ` +
        cause,
      fact: `${reporter} reported this in its metrics`,
      ageMs,
      ...remedy,
    }];
  });
}

function causeOfGrowth(topic: string, { status }: Evidence): Remedy & { readonly cause: string } {
  if (topic === "") {
    const advice = "Find out what else writes to the disk, or enlarge it";
    return { cause: "files other than topics", advice, command: null };
  }
  if (topic === COORDINATOR_TOPIC) {
    const advice =
      "Enlarge the disk. These logs are trimmed by themselves, but their checkpoints " +
      "grow with unfinished jobs, results and keys. They also hold the large values of steps, " +
      "which the metric trilog_jobs_large_values_bytes shows for each queue";
    return { cause: "the internal logs of jobs, groups and keys", advice, command: null };
  }
  return {
    cause: `topic ${topic}`,
    advice:
      `Enlarge the disk, or check the producers, workers and limits of ${topic}. To see its limits`,
    command: clientCommand(status, `topic describe ${argumentWord(topic)}`),
  };
}

export function explainMissingMargins(evidence: Evidence): Finding[] {
  return disksOf(evidence).flatMap(({ name: id, contact: { disk, ageMs } }): Finding[] =>
    !disk?.marginMissingBytes || disk.isFull ? [] : [{
      ...codeAndLevel("disk_margin_missing"),
      subject: id,
      text:
        `${id} has not yet reserved disk space for jobs and keys (--disk-margin), so a stream ` +
        "that fills its disk can stop them",
      fact: `${id} has not had twice that amount free`,
      ageMs,
      advice: `Free ${
        roundedSize(disk.marginMissingBytes)
      }, or start it with a lower --disk-margin`,
      command: null,
    }]
  );
}

/**
 * A dead server may be the reason why the disks fill, or why their lack of space matters. The command
 * that is ready to paste must then not be one that deletes messages.
 */
function afterRevival(evidence: Evidence, remedy: Remedy): Remedy {
  const { status, stale } = evidence;
  const dead = stale ? [] : deadServersOf(status);
  const broker = status.brokers.find(({ id }) => id === dead[0]);
  if (broker === undefined) return remedy;
  const lastResort = remedy.advice + (remedy.command === null ? "" : `: \`${remedy.command}\``);
  return {
    advice:
      `Bring back ${listNames(dead)} first, or enlarge this disk. The rest is a last resort. ` +
      `${lastResort}. To start ${broker.id}`,
    command: startBrokerCommand(broker, evidence),
  };
}

function worstProblemOf(
  id: string,
  { freeBytes, disk }: Contact,
): { code: FindingCode; text: string } | null {
  if (disk?.isFull) {
    const text = `The disk of ${id} ${REFUSALS[disk.lastRefused ?? "transit"]}`;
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
