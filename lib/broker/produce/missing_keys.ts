/** This module defines the error for messages without a key in a topic that is compacted by key. */

import { TrilogError } from "../../base/errors.ts";
import { sentence } from "../../base/text/sentence.ts";
import { partitionNoun } from "../../protocol/nouns.ts";

export class MissingKeysError extends TrilogError {
  /** `indexes` holds the indexes of the messages without a key within their batch. */
  constructor(label: string, readonly indexes: readonly number[]) {
    const reason = "a message has no key, and its topic is compacted by key (cleanup.policy)";
    super("invalid_batch", sentence`Cannot produce to ${partitionNoun(label)}: ${reason}`);
  }
}
