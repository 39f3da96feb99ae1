/**
 * PURE. This module rewords the advice in errors for an application, which has options and methods
 * instead of flags and commands. Servers cannot choose the words, because they do not know which kind
 * of program reads their errors.
 */

import { changeMessage, type TrilogError } from "../base/errors.ts";

/** Each pair holds advice as a command prints it, and its form for an application. */
const ADVICE: readonly (readonly [RegExp, string])[] = [
  [/\(TLS needs --tls-ca\)$/, "(TLS needs the option tlsCa)"],
  [/\(remove --tls-ca\)$/, "(remove the option tlsCa)"],
  [/ \(--(on-behind|session-timeout)\)$/, ""],
  [
    /run trilog topic alter (?:-- )?(\S+) --retention-time 0$/,
    'call client.alterTopic("$1", { retentionMs: 0 })',
  ],
  [
    /`trilog topic alter (?:-- )?(\S+) --max-message-bytes SIZE`/,
    'client.alterTopic("$1", { maxMessageBytes })',
  ],
  [/`trilog group dead (?:-- )?(\S+) --drop`$/, 'client.jobs("$1").cancel({ state: "dead" })'],
  [
    /`trilog topic create (?:-- )?(\S+)`, and for a queue add --until-done(?=\.|$)/,
    'client.createTopic("$1"), and for a queue set untilDone',
  ],
];

/** Changes the error in place, so that it keeps its class and its other fields. */
export function withLibraryAdvice(error: TrilogError): TrilogError {
  const original = error.message;
  const advice = ADVICE.find(([pattern]) => pattern.test(original));
  return advice === undefined ? error : changeMessage(error, original.replace(...advice));
}
