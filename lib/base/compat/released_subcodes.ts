/**
 * This module derives the subcode of an error that arrives without one. Servers up to release 0.6.0
 * send none, and the released format of an error inside a result has no room for one.
 *
 * Clients up to that release look for these phrases too, so servers must keep them.
 */

import type { ErrorSubcode } from "../error_subcodes.ts";

/** A code of null stands for any, because servers pass that error on under several codes. */
const PHRASES: readonly (readonly [code: string | null, phrase: RegExp, subcode: ErrorSubcode])[] =
  [
    ["no_such_topic", /trilog\.internal\.groups/, "no_coordinator_topic"],
    ["invalid_argument", /is in use for something else/, "foreign_group"],
    ["invalid_argument", /they have steps, which/, "group_has_steps"],
    ["invalid_membership", /no member has that name$/, "member_absent"],
    ["unknown_method", /it is a broker/, "server_is_broker"],
    [null, / not heard for /, "missing_quorum"],
  ];

export function releasedSubcode(code: string, message: string): ErrorSubcode | undefined {
  return PHRASES.find(([only, phrase]) => (only ?? code) === code && phrase.test(message))?.[2];
}
