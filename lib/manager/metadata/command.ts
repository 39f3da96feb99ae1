/**
 * MACHINE. This module defines the form of the metadata state machine's commands. A command has a
 * name, codecs for its fields and its result, and an `apply` function. `apply` either changes the
 * state and returns a result, or throws a `refusal` before it has changed anything. That error
 * is returned to the proposer as a refusal.
 *
 * A command is stored as `[request id or "", command name, fields]`. An administrative operation
 * has its {@link Actor} as a fourth element, so that the operation and its audit entry are applied
 * atomically. A result is encoded as `[true, result]` and a refusal as
 * `[false, [code, reason, retryable, null]]`.
 */

import * as t from "../../base/encoding/codec.ts";
import { type ErrorCode, TrilogError } from "../../base/errors.ts";
import { levelTooLowError } from "../../base/levels.ts";
import { FIRST_LEVEL, REPEATED_CHECKS_LEVEL } from "../../base/stored_levels.ts";
import { type Packable, unpack } from "../../base/encoding/msgpack.ts";
import { packStandard } from "../../base/encoding/standard_msgpack.ts";
import type { ApplyContext } from "../../consensus/multiraft/state_machine.ts";
import { type Changed, changed, type ConclusiveRefusals } from "../../protocol/method.ts";
import type { MetadataState } from "./state.ts";
import { errorOfReason, reasonOf, type RefusalReason } from "../../base/refusals/refusal.ts";

interface CommandBase<Fields, State> {
  readonly name: string;
  /** The feature level that introduced the command. The default is the first level. */
  readonly since?: number;
  /** What a refusal below that level says after "Cannot", if users can meet one. */
  readonly act?: string;
  readonly fields: t.Codec<Fields>;
  /** The refusals on which a client acts even if another copy of its request is still on its way. */
  readonly conclusive?: ConclusiveRefusals | undefined;
  /**
   * Returns the text of the command's audit entry. Only administrative operations define it. It
   * receives the state before the command, and returns null if this call needs no entry.
   */
  audit?(fields: Fields, state: State): string | null;
}

/** A command that changes a `State`. Most commands operate on the managers' whole state. */
export interface Command<Fields, Reply, State = MetadataState> extends CommandBase<Fields, State> {
  readonly answer: t.Codec<Reply>;
  apply(state: State, fields: Fields, context: ApplyContext): Reply;
}

/** The caller of an administrative operation; see `AuditEntry`. */
export interface Actor {
  readonly who: string;
  readonly from: string;
  /** The `accountChecksum` of the user when its permission was checked, or null. */
  readonly account: number | null;
}

export const actorCodec: t.Codec<Actor> = t.record({
  who: t.text,
  from: t.text,
  account: t.since(REPEATED_CHECKS_LEVEL, t.nullable(t.whole), null),
});

/** Defines a command, inferring the types of its fields and its result from their codecs. */
export function command<Fields, Reply, State = MetadataState>(
  definition: Command<Fields, Reply, State>,
): Command<Fields, Reply, State> {
  return definition;
}

/** A command of any kind. */
// deno-lint-ignore no-explicit-any
export type AnyCommand = Command<any, any>;

interface Change<Fields> extends CommandBase<Fields, MetadataState> {
  apply(state: MetadataState, fields: Fields, context: ApplyContext): void;
}

/** Defines a command whose result is the metadata version after it was applied. */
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

/** The term in which the leader proposed a command. */
interface ProposalTerm {
  readonly term: number;
}

/**
 * Defines a command that is based on the leader's in-memory state, such as expelling members that
 * have missed heartbeats. If its entry was appended in a different term, the leader has changed
 * since the decision. The command then changes nothing, and its result is `otherwise`.
 */
export function leaderDecision<Fields extends object, Reply, State = MetadataState>(
  { otherwise, ...decided }: Command<Fields, Reply, State> & { readonly otherwise: Reply },
): Command<Fields & ProposalTerm, Reply, State> {
  return inTerm(decided, () => otherwise);
}

/** Defines a {@link leaderDecision} whose result is the metadata version after it was applied. */
export function leaderChange<Fields extends object>(
  definition: Change<Fields>,
): Command<Fields & ProposalTerm, Changed> {
  return inTerm(change(definition), ({ version }) => ({ version }));
}

function inTerm<Fields extends object, Reply, State>(
  decided: Command<Fields, Reply, State>,
  otherwise: (state: State) => Reply,
): Command<Fields & ProposalTerm, Reply, State> {
  return {
    ...decided,
    fields: t.prefixed({ term: t.whole }, decided.fields),
    apply(state, { term, ...fields }, context) {
      if (term !== context.term) return otherwise(state);
      return decided.apply(state, fields as unknown as Fields, context);
    },
  };
}

/**
 * Throws `unsupported_version` if the command, or a field that is set in it, requires a higher
 * feature level than `level`. The replicas would refuse such a command as malformed.
 */
export function refuseUnsupported<Fields>(
  { name, fields: codec, since = FIRST_LEVEL, act = `run ${name}` }: Command<Fields, unknown>,
  fields: Fields,
  level: number,
): void {
  if (since > level) throw levelTooLowError(act, since, level);
  codec.encode(fields, level, (field, needed) => {
    throw levelTooLowError(act, needed, level, field);
  });
}

/**
 * Encodes a command for the log. A command with a request id takes effect only once, even if it is
 * proposed twice. The fields of feature levels above `level` are left out.
 */
export function encodeCommand<Fields>(
  command: Pick<Command<Fields, unknown>, "name" | "fields">,
  fields: Fields,
  requestId = "",
  actor: Actor | null = null,
  level = Infinity,
): Uint8Array {
  const parts = [requestId, command.name, command.fields.encode(fields, level)];
  return packStandard(actor === null ? parts : [...parts, actorCodec.encode(actor)]);
}

export function encodeSuccess(response: Packable): Uint8Array {
  return packStandard([true, response]);
}

export function encodeRefusal(error: TrilogError, level: number): Uint8Array {
  return packStandard([false, [error.code, reasonOf(error, level), error.retryable, null]]);
}

/** Decodes the result that `apply` returned, or throws the refusal. */
export function decodeCommandResult<Reply>(
  command: Pick<Command<unknown, Reply>, "name" | "answer">,
  response: Packable,
): Reply {
  const [isSuccess, content] = unpack(t.binary.decode(response, "answer")) as readonly [
    boolean,
    Packable,
  ];
  if (!isSuccess) {
    const [code, reason, retryable] = content as unknown as [ErrorCode, RefusalReason, boolean];
    throw errorOfReason(code, reason, { retryable, answered: true });
  }
  return command.answer.decode(content, `answer to ${command.name}`);
}
