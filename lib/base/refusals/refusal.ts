/**
 * PURE. A state machine refuses a command by throwing {@link refusal}. Its response holds only the
 * subcode and the fields, from which {@link errorOfReason} builds the message. See DESIGN.md.
 */

import * as t from "../encoding/codec.ts";
import { type ErrorCode, errorCodes, type ErrorDetails, TrilogError } from "../errors.ts";
import { REFUSAL_FIELDS_LEVEL } from "../levels.ts";
import type { Sentence } from "../text/sentence.ts";
import { type Action, type ActionName, ACTIONS } from "./actions.ts";
import { REFUSALS, type RefusalSubcode } from "./catalog.ts";
import { STORED_ACTIONS, STORED_TEXTS } from "./migrations/stored_wording.ts";
import { type FieldNames, filledIn, type RefusalWording } from "./templates.ts";

/** A subcode, and then the name and the value of each field, in the order of the names. */
type StructuredReason = readonly string[];

/** Why a command was refused. Up to feature level 9, it is a finished sentence. */
export type RefusalReason = StructuredReason | string;

const structuredReason = t.list(t.text);

export const refusalReason: t.Codec<RefusalReason> = {
  encode: (reason) => reason,
  decode: (packed, name) =>
    typeof packed === "string" ? packed : structuredReason.decode(packed, name),
};

type FieldsNamed<Names extends string> =
  & Readonly<Record<Exclude<Names, "action" | "subject">, string | number>>
  & ("action" extends Names ? Action : unknown);

type FieldsOf<Subcode extends RefusalSubcode, Names extends string = NamesOf<Subcode>> =
  [Names] extends [never] ? [] : [FieldsNamed<Names>];

type NamesOf<Subcode extends RefusalSubcode> = FieldNames<typeof REFUSALS[Subcode]["text"]>;

/** A field would appear in the public type of errors, and in printed ones. */
const reasons = new WeakMap<TrilogError, RefusalReason>();

/** Returns a refusal. It has today's message, so a service may run a machine's checks itself. */
export function refusal<Subcode extends RefusalSubcode>(
  subcode: Subcode,
  ...[fields]: FieldsOf<Subcode>
): TrilogError {
  const { code, retryable = errorCodes[code].retryable }: RefusalWording = REFUSALS[subcode];
  const pairs = Object.entries(fields ?? {}).filter(([, value]) => value !== null).sort((
    [left],
    [right],
  ) => left < right ? -1 : 1);
  return errorOfReason(code, [subcode, ...pairs.flat().map(String)], { retryable });
}

/** Returns the form in which a state machine at `level` returns or stores an error. */
export function reasonOf(error: TrilogError, level: number): RefusalReason {
  const reason = reasons.get(error);
  if (level >= REFUSAL_FIELDS_LEVEL) return reason ?? ["invalid_entry"];
  if (reason === undefined || typeof reason === "string") return error.message;
  const template = STORED_TEXTS[reason[0] as RefusalSubcode];
  return template === undefined ? error.message : String(worded(template, STORED_ACTIONS, reason));
}

/** Returns the error that users get for a state machine's refusal. */
export function errorOfReason(
  code: ErrorCode,
  reason: RefusalReason,
  details: ErrorDetails = {},
): TrilogError {
  const message = typeof reason === "string"
    ? reason
    : worded(REFUSALS[reason[0] as RefusalSubcode].text, ACTIONS, reason);
  const error = new TrilogError(code, message, details);
  reasons.set(error, reason);
  return error;
}

function worded(
  template: string,
  actions: Readonly<Partial<Record<ActionName, string>>>,
  [, ...pairs]: StructuredReason,
): Sentence {
  const fields: Record<string, string> = {};
  for (let at = 0; at < pairs.length; at += 2) fields[pairs[at]] = pairs[at + 1];
  const action = actions[fields.action as ActionName] ?? "";
  // Without a subject, `delete {subject|topic}` and `delete topic {subject}` both say "delete topic".
  const words = "subject" in fields ? action : action.replace(/\{subject\|?(\w*)\}/, "$1").trim();
  return filledIn(template.replace("{action}", words), fields);
}
