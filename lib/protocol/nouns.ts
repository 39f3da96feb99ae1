/** PURE. The servers know only topics, partitions and groups, which a queue calls by its own name. */

import { phrase, type Sentence } from "../base/text/sentence.ts";

/** It follows an article, and stands for the group that the request is about. */
export const THIS_GROUP: Sentence = phrase("this_group", "group");

export function groupNoun(name: string, noun = "group"): Sentence {
  return phrase(noun === "Group" ? "leading_group" : "group", `${noun} ${name}`, { name });
}

export function topicNoun(name: string): Sentence {
  return phrase("topic", `topic ${name}`, { name });
}

/** `label` is `TOPIC/NUMBER`. Use it where the partition ends `Cannot <action> <thing>`. */
export function partitionNoun(label: string): Sentence {
  return phrase("partition", label);
}
