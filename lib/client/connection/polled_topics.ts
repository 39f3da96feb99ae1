/** This module reads the topics from managers that do not have the long poll for them. */

import { isUnsupportedVersion } from "../../base/levels.ts";
import {
  type Consistency,
  metadataMethod,
  metadataUpdateMethod,
  topicOptionsMethod,
} from "../../protocol/mod.ts";
import { type DirectoryUpdate, topicEntryOf } from "../../protocol/topics/topic_directory.ts";
import type { Managers } from "./managers.ts";

/** Returns null if the metadata has not changed since `knownVersion`. */
export async function pollTopics(
  managers: Pick<Managers, "request">,
  consistency: Consistency,
  knownVersion: number,
  deadlineMs: number,
): Promise<DirectoryUpdate | null> {
  if (knownVersion > 0) {
    const request = { topics: [], consistency, knownVersion, changesSince: 0 };
    const { metadata } = await managers.request(metadataUpdateMethod, request, deadlineMs);
    if (metadata === null) return null;
  }
  // The options are read last, so they are at least as recent as the version.
  const metadata = await managers.request(
    metadataMethod,
    { topics: null, consistency },
    deadlineMs,
  );
  const { topics } = await managers.request(topicOptionsMethod, { consistency }, deadlineMs)
    .catch((thrown) => {
      if (!isUnsupportedVersion(thrown)) throw thrown;
      return { topics: [] };
    });
  const options = new Map(topics.map(({ topic, options }) => [topic, options]));
  return {
    clusterId: metadata.clusterId,
    isClosed: false,
    changedTopics: null,
    // Two stale reads may come from different managers, so together they have no version.
    version: consistency === "stale" ? 0 : metadata.version,
    topics: metadata.topics.map((topic) => topicEntryOf(topic, options.get(topic.name))),
  };
}
