/**
 * MACHINE. Commands of the metadata machine. Each has a name, its fields, its answer and what it
 * does to the state; `apply` either changes the state and answers, or throws a `TrilogError` before
 * it has changed anything, which becomes the refusal that the proposer gets.
 *
 * As stored: `[request id or "", command name, fields]`, and for an administrative act as fourth
 * part the user and the address `[who, from]`: the act and its entry in the audit log are one. An
 * answer is `[true, answer]`, a refusal `[false, wire error]`.
 */

import * as t from "../../base/codec.ts";
import { errorFromWire, errorToWire, TrilogError, type WireError } from "../../base/errors.ts";
import { FIRST_LEVEL, notYet } from "../../base/levels.ts";
import { pack, type Packable, unpack } from "../../base/msgpack.ts";
import type { ApplyContext } from "../../consensus/multiraft/state_machine.ts";
import { type Changed, changed } from "../protocol/method.ts";
import type { MetadataState } from "./state.ts";

interface Named<Fields, State> {
  readonly name: string;
  /** The level that it came with; before that it does not exist. Default: the first. */
  readonly since?: number;
  readonly fields: t.Codec<Fields>;
  /**
   * Set for administrative acts: the text of their entries in the audit log. Null where the fields,
   * in the state before, are none.
   */
  audit?(fields: Fields, state: State): string | null;
}

/** `State`: what it changes; most need the whole state of the managers. */
export interface Command<Fields, Answer, State = MetadataState> extends Named<Fields, State> {
  readonly answer: t.Codec<Answer>;
  apply(state: State, fields: Fields, context: ApplyContext): Answer;
}

/** The source of an administrative act; see `AuditEntry`. */
export interface Actor {
  readonly who: string;
  readonly from: string;
}

/** A command whose types of fields and answer follow from their codecs. */
export function command<Fields, Answer, State = MetadataState>(
  definition: Command<Fields, Answer, State>,
): Command<Fields, Answer, State> {
  return definition;
}

/** A command of any kind. */
// deno-lint-ignore no-explicit-any
export type AnyCommand = Command<any, any>;

interface Change<Fields> extends Named<Fields, MetadataState> {
  apply(state: MetadataState, fields: Fields, context: ApplyContext): void;
}

/** A command whose answer is the metadata version after it. */
export function change<Fields>(definition: Change<Fields>): Command<Fields, Changed> {
  return {
    ...definition,
    answer: changed,
    apply(state, fields, context) {
      definition.apply(state, fields, context);
      return { version: state.version };
    },
  };
}

/** The term in which the leader decided on a command. */
interface Decided {
  readonly term: number;
}

/**
 * A command that the leader decides on by itself, such as one about silent members. Where its entry
 * got into the log in another term, there is another leader by now: the command changes nothing, and
 * its answer is `otherwise`.
 */
export function decision<Fields extends object, Answer, State = MetadataState>(
  { otherwise, ...decided }: Command<Fields, Answer, State> & { readonly otherwise: Answer },
): Command<Fields & Decided, Answer, State> {
  return inTerm(decided, () => otherwise);
}

/** A {@link decision} whose answer is the metadata version after it. */
export function decidedChange<Fields extends object>(
  definition: Change<Fields>,
): Command<Fields & Decided, Changed> {
  return inTerm(change(definition), ({ version }) => ({ version }));
}

function inTerm<Fields extends object, Answer, State>(
  decided: Command<Fields, Answer, State>,
  otherwise: (state: State) => Answer,
): Command<Fields & Decided, Answer, State> {
  return {
    ...decided,
    fields: t.preceded({ term: t.whole }, decided.fields),
    apply(state, { term, ...fields }, context) {
      if (term !== context.term) return otherwise(state);
      return decided.apply(state, fields as unknown as Fields, context);
    },
  };
}

/**
 * Throws `unsupported_version` where a cluster of this level does not know the command, or a field
 * that is set in it: its replicas would refuse it as nonsense.
 */
export function refuseLater<Fields>(
  { name, fields: codec, since = FIRST_LEVEL }: Command<Fields, unknown>,
  fields: Fields,
  level: number,
): void {
  if (since > level) throw notYet(`run ${name}`, "the cluster", level);
  codec.encode(fields, level, (field) => {
    throw notYet(`run ${name} with ${field}`, "the cluster", level);
  });
}

/** The bytes to propose. With a request id the command takes effect once, if it comes twice. */
export function encodeCommand<Fields>(
  command: Pick<Command<Fields, unknown>, "name" | "fields">,
  fields: Fields,
  requestId = "",
  actor: Actor | null = null,
): Uint8Array {
  const parts = [requestId, command.name, command.fields.encode(fields)];
  return pack(actor === null ? parts : [...parts, [actor.who, actor.from]]);
}

export function encodeSuccess(answer: Packable): Uint8Array {
  return pack([true, answer]);
}

export function encodeRefusal(error: TrilogError): Uint8Array {
  return pack([false, errorToWire(error)]);
}

/** The answer in what `apply` returned; throws the refusal. */
export function decodeAnswer<Answer>(
  command: Pick<Command<unknown, Answer>, "name" | "answer">,
  answer: Packable,
): Answer {
  const [done, content] = unpack(t.binary.decode(answer, "answer")) as readonly [boolean, Packable];
  if (!done) throw errorFromWire(content as unknown as WireError);
  return command.answer.decode(content, `answer to ${command.name}`);
}
