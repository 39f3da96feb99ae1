/**
 * PURE. An application has options and methods where a command has flags. Servers cannot choose the
 * words, because they do not know which kind of program reads their errors.
 */

import { inWords, sentenceOf, TrilogError } from "../base/errors.ts";
import type { Wording } from "../base/text/phrases.ts";

const APPLICATION_WORDING: Wording = {
  flag_of_option: () => "",
  accept_loss: () => "pass { acceptLoss: true }",
  lift_retention: ({ topic }) => `call client.alterTopic("${topic}", { retentionMs: 0 })`,
  raise_message_limit: ({ topic }) => `client.alterTopic("${topic}", { maxMessageBytes })`,
  drop_dead_jobs: ({ group }) => `client.jobs("${group}").cancel({ state: "dead" })`,
  create_topic: ({ topic }) => `client.createTopic("${topic}"), and for a queue set untilDone`,
};

const TLS_ADVICE: Wording = {
  tls_needed: () => "(TLS needs the option tlsCa)",
  tls_unwanted: () => "(remove the option tlsCa)",
};

const WITH_TLS_ADVICE: Wording = { ...APPLICATION_WORDING, ...TLS_ADVICE };

export interface Audience {
  /** Whether an application has created the client. It is false for commands and servers. */
  readonly isApplication?: boolean | undefined;
}

/** Returns an error in the words of the program that has created the client. */
export function inWordsOf<Thrown>(client: Audience, thrown: Thrown): Thrown | TrilogError {
  if (!client.isApplication || !(thrown instanceof TrilogError)) return thrown;
  // In the middle of a message, advice about TLS is a server's report on its own peers.
  const last = sentenceOf(thrown).parts.at(-1);
  const endsInAdvice = typeof last === "object" && last.kind in TLS_ADVICE;
  return inWords(thrown, endsInAdvice ? WITH_TLS_ADVICE : APPLICATION_WORDING);
}

export function rejectForApplication(thrown: unknown): never {
  throw inWordsOf({ isApplication: true }, thrown);
}
