/** This module implements the actions for the tags of a queue. */

import type { Action } from "../action.ts";
import { missingParameterError } from "../errors.ts";
import type { Queue } from "./catalog.ts";
import { isValidText, jsonObjectOf, parameterError } from "./parameters.ts";
import { changeQueue, currentQueue } from "./queue_access.ts";

type Tags = Readonly<Record<string, string>>;

export const MAX_TAGS = 50;
const MAX_KEY_CHARACTERS = 128;
const MAX_VALUE_CHARACTERS = 256;

/** Validates all tags of a queue, and returns the value to store, which is null without tags. */
export function storedTags(queue: string, tags: Tags): string | null {
  const entries = Object.entries(tags);
  if (entries.length > MAX_TAGS) throw parameterError(`Too many tags added for queue ${queue}.`);
  for (const [key, value] of entries) {
    if (key === "" || key.length > MAX_KEY_CHARACTERS || !isValidText(key)) {
      throw parameterError(`Tag keys must have 1 to ${MAX_KEY_CHARACTERS} valid characters.`);
    }
    if (value.length > MAX_VALUE_CHARACTERS || !isValidText(value)) {
      throw parameterError(`Tag values must have 0 to ${MAX_VALUE_CHARACTERS} valid characters.`);
    }
  }
  return entries.length === 0 ? null : JSON.stringify(tags);
}

function tagsOf({ stored }: Queue): Tags | undefined {
  return jsonObjectOf(stored.Tags ?? "null") as Tags | null ?? undefined;
}

export const listQueueTags: Action<"ListQueueTags"> = async ({ QueueUrl }, context) => {
  return { Tags: tagsOf(await currentQueue(context, "see", QueueUrl)) };
};

export const tagQueue: Action<"TagQueue"> = async ({ QueueUrl, Tags }, context) => {
  await changeQueue(context, QueueUrl, (queue) => {
    if (Object.keys(Tags).length === 0) throw missingParameterError("Tags");
    return { Tags: storedTags(queue.name, { ...tagsOf(queue), ...Tags }) };
  });
};

export const untagQueue: Action<"UntagQueue"> = async ({ QueueUrl, TagKeys }, context) => {
  await changeQueue(context, QueueUrl, (queue) => {
    if (TagKeys.length === 0) throw missingParameterError("TagKeys");
    const kept = Object.entries(tagsOf(queue) ?? {}).filter(([key]) => !TagKeys.includes(key));
    return { Tags: storedTags(queue.name, Object.fromEntries(kept)) };
  });
};
