/**
 * PURE. This module rewords the node's advice for a program, which has options and methods instead of
 * a server's flags and commands. Much of it comes from other members, as the text of their errors.
 */

import { changeMessage, TrilogError } from "../../base/errors.ts";

/**
 * Each pair holds words as a server prints them, and their form for a program. The latter have no
 * quotation marks, because they may land inside a quoted field of a log line.
 */
const WORDINGS: readonly (readonly [RegExp, string])[] = [
  [/\(TLS needs --tls-ca\)/g, "(if it uses TLS, this member needs the option tls too)"],
  [/\(remove --tls-ca\)/g, "(give the option tls to all members, or to none)"],
  [/there is no --tls-cert/g, "this member lacks the option tls"],
  [/which --tls-cert requires/g, "which the option tls requires"],
  [/in its --peers, but this node's --peers/g, "in its peers, but this node's option peers"],
  [/--peers must name/g, "the option peers must name"],
  [/a different --id/g, "another one"],
  [/Start it with --id (\S+),/g, "Set the option name to $1,"],
  [/ with --max-level \d+(: .*\. )Start it without that flag/g, "$1Start a newer trilog"],
  [/, or restart them without --max-level/g, ""],
  [/; add (\S+)=(\S+) first/g, "; first call addMember for $1 at $2 on a member"],
  [/replace (\S+) with \1=([\w.:[\]-]+)/g, "call removeMember for $1 and then addMember with $2"],
  [/it may also have to be added again/g, "also call addMember on another member"],
];

const DIVERGENCE_ADVICE = "But first check the usual causes: an apply that is not deterministic, " +
  "and a release that has changed its rules without raising the machine's version";

export function inProgramTerms(text: string): string {
  return WORDINGS.reduce((reworded, [pattern, words]) => reworded.replace(pattern, words), text);
}

/** Rewords an error in place. */
export function withProgramAdvice<Thrown>(thrown: Thrown): Thrown {
  if (thrown instanceof TrilogError) changeMessage(thrown, inProgramTerms(thrown.message));
  return thrown;
}

/** Like {@link withProgramAdvice}, for the error that ends a node. Call it once for each. */
export function withFatalAdvice(error: TrilogError): TrilogError {
  if (error.code === "diverged") changeMessage(error, `${error.message}. ${DIVERGENCE_ADVICE}`);
  return withProgramAdvice(error);
}
