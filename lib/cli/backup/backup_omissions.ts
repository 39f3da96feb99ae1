/** This module decides which topics a backup may save without their messages. */

import { TrilogError } from "../../base/errors.ts";
import type { BackupContext, BackupSource } from "./backup_source.ts";

/** Returns the topics whose messages are jobs, each with a group that depends on them. */
export function jobTopicsOf(
  { workGroupStates, stepPages = [] }: Pick<BackupSource, "workGroupStates" | "stepPages">,
): Map<string, string> {
  const topics = new Map<string, string>();
  // Children can wait in a topic that no group reads yet.
  for (const { group, topic, records, children } of stepPages) {
    if (children.length > 0) topics.set(topic, group);
    for (const step of records.flatMap(({ steps }) => steps)) {
      for (const child of step.children ?? []) {
        if (child.ending === null) topics.set(child.topic, group);
      }
    }
  }
  for (const { group, sharePartitions } of workGroupStates) {
    for (const { topic } of sharePartitions) topics.set(topic, group);
  }
  return topics;
}

/** An unknown name only causes a warning, so that deleting a topic does not stop routine backups. */
export function checkOmissions(
  { withoutMessages, warn }: BackupContext,
  { topics }: BackupSource["metadata"],
  jobTopics: ReadonlyMap<string, string>,
): void {
  for (const topic of withoutMessages) {
    if (!topics.some(({ name }) => name === topic)) {
      warn(`--without-messages names ${topic}, but the cluster has no such topic`);
    } else if (jobTopics.has(topic)) {
      const reason = `work group ${jobTopics.get(topic)} needs them as jobs. ` +
        "Remove the topic from --without-messages";
      throw new TrilogError("invalid_argument", `Cannot omit the messages of ${topic}: ${reason}`);
    }
  }
}
