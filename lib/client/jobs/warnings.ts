/**
 * The option `onWarning` gives an application a string. A queue object, a command and an HTTP route
 * use the same option, but need the phrases of a warning to put it into their own words.
 */

import type { Text } from "../../base/text/sentence.ts";

export type Warn = (warning: Text) => void;

const sentenceReceivers = new WeakSet<object>();

/** Marks a callback for `onWarning` as one that receives warnings with their phrases. */
export function keepingPhrases(warn: Warn): Warn {
  sentenceReceivers.add(warn);
  return warn;
}

export function warnOf(onWarning: ((warning: string) => void) | undefined): Warn | undefined {
  if (!onWarning) return undefined;
  return sentenceReceivers.has(onWarning)
    ? onWarning as Warn
    : (warning) => onWarning(String(warning));
}
