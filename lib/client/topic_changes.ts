/** This module sends the requests that alter a topic, for the library and the command line. */

import { sentenceOf, toTrilogError, TrilogError } from "../base/errors.ts";
import type { Clock } from "../base/time/clock.ts";
import { errorReason } from "../base/async/failures.ts";
import { sentence } from "../base/text/sentence.ts";
import { topicNoun } from "../protocol/nouns.ts";
import {
  alterTopicMethod,
  configureTopicMethod,
  type Method,
  type RequestOf,
} from "../protocol/mod.ts";

/** A null setting keeps its value, and an option with a null value is removed. */
export type TopicChange =
  & Omit<
    RequestOf<typeof alterTopicMethod> & RequestOf<typeof configureTopicMethod>,
    "requestId" | "ifChecksum" | "movesIds" | "protectsJobs"
  >
  & { readonly acceptLoss: boolean };

/**
 * Alters a topic. Only new partitions together with options need two requests. If the second one
 * fails, the error is `outcome_unknown`, because a refusal would say that nothing has changed.
 */
export async function changeTopic(
  send: <Request>(method: Method<Request, unknown>, request: Request) => Promise<unknown>,
  newRequestId: () => string,
  { partitions, options, acceptLoss, ...settings }: TopicChange,
): Promise<void> {
  const growth = { partitions, movesIds: partitions !== null, protectsJobs: !acceptLoss };
  const alter = () => send(alterTopicMethod, { requestId: newRequestId(), ...settings, ...growth });
  const configure = (fields: typeof settings) =>
    send(configureTopicMethod, { requestId: newRequestId(), ...fields, options, ifChecksum: null });
  if (options.length === 0) return void await alter();
  if (partitions === null) return void await configure(settings);
  await alter();
  const { name } = settings;
  await configure({ name, retentionBytes: null, retentionMs: null }).catch((cause) => {
    const state = "its partitions and retention are set, but its other settings may not be, " +
      "so repeat the call";
    const reason = sentence`${state}: ${errorReason(toTrilogError(cause))}`;
    const message = sentence`Cannot finish altering ${topicNoun(name)}: ${reason}`;
    throw new TrilogError("outcome_unknown", message, { cause });
  });
}

/** Repeats a read and its conditional write while other requests change the topic in between. */
export async function repeatAfterConflict<T>(
  clock: Clock,
  timeoutMs: number,
  change: () => Promise<T>,
): Promise<T> {
  const endMs = clock.monotonicMs() + timeoutMs;
  while (true) {
    try {
      return await change();
    } catch (thrown) {
      const error = toTrilogError(thrown);
      if (error.code !== "value_differs") throw thrown;
      if (clock.monotonicMs() >= endMs) throw new TrilogError("unavailable", sentenceOf(error));
    }
  }
}
