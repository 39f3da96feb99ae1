/**
 * PURE. This module lets an application declare each command in one place, with its syntax, its
 * stored format, its effect and the display of its response. The terminal language, the codecs, the
 * state machine and the client are derived from these declarations.
 */

import { type Codec, text } from "../../base/encoding/codec.ts";
import { type ErrorCode, TrilogError } from "../../base/errors.ts";
import type { Packable } from "../../base/encoding/msgpack.ts";
import type { ApplyContext } from "../../consensus/multiraft/state_machine.ts";
import { type Fields, type FieldsOf, Form } from "../../base/encoding/variants.ts";

/** The arguments of a command, split into named flags and positional arguments. */
export interface ParsedArgs {
  readonly args: readonly string[];
  readonly flags: ReadonlyMap<string, string>;
}

/**
 * The syntax of a command. `Style` selects how the terminal writes values, if there is a choice.
 */
export interface Usage<Args, Style = unknown> {
  /**
   * The usage line, such as `deposit ACCOUNT AMOUNT`, with one word per argument. `[PREFIX]` is
   * optional, and `OLD|--absent` may be replaced by the flag.
   */
  readonly usage: string;
  readonly summary: string;
  /** Flags that take a value, such as `--ttl`. */
  readonly flags?: readonly string[];
  /** Flags that take no value. */
  readonly bareFlags?: readonly string[];
  /** Parses the arguments, whose count has already been checked. Throws if they are invalid. */
  read(args: ParsedArgs, style: Style): Args;
  /**
   * Describes the request in words that can follow "Cannot", such as `withdraw 5.00 from alice`.
   */
  text(request: Args): string;
  /** Describes the request for the event log, if that needs more detail than `text`. */
  logged?(request: Args): string;
  /** A refusal with this code prints nothing. */
  readonly silentCode?: ErrorCode;
}

/** The display of a response. The methods also receive the request that it answers. */
export interface ResponseView<Result, Args, Style> {
  /** Returns lines of text, or the raw bytes of a value. */
  lines(response: Result, request: Args, style: Style): readonly string[] | Uint8Array;
  /** Returns the fields of the JSON output. */
  json(response: Result, request: Args, style: Style): Record<string, unknown>;
}

/** The stored format of a response, together with its display. */
export class ResponseForm<F extends Fields, Args, Style> extends Form<F> {
  constructor(number: number, fields: F, readonly view: ResponseView<FieldsOf<F>, Args, Style>) {
    super(number, fields);
  }

  /** Adds a display to a format that is declared elsewhere. */
  static of<F extends Fields, Args, Style>(
    { number, fields }: Form<F>,
    view: ResponseView<FieldsOf<F>, Args, Style>,
  ): ResponseForm<F, Args, Style> {
    return new ResponseForm(number, fields, view);
  }
}

// deno-lint-ignore no-explicit-any
type AnyResponseForm = ResponseForm<any, any, any>;

/** The declaration of a write command. It is stored as its number, a request id and its fields. */
interface ChangeSpec<F extends Fields, State, Style> extends Usage<FieldsOf<F>, Style> {
  readonly number: number;
  /** The feature level that introduced the command. The default is the first level. */
  readonly since?: number;
  readonly fields: F;
  /**
   * Returns the refusal for a command that is invalid regardless of the state, or null if it is
   * valid.
   */
  validate(command: FieldsOf<F>): Packable | null;
  /** Applies the command and returns the encoded response, which may be a refusal. */
  apply(state: State, command: FieldsOf<F>, context: ApplyContext): Packable;
  /** The response on success. */
  readonly response: AnyResponseForm;
}

export interface Change<F extends Fields, State, Style> extends ChangeSpec<F, State, Style> {
  readonly kind: "change";
  readonly form: Form<{ readonly requestId: Codec<string> } & F>;
}

export function change<F extends Fields, State, Style>(
  spec: ChangeSpec<F, State, Style>,
): Change<F, State, Style> {
  const form = new Form(spec.number, { requestId: text, ...spec.fields }, spec.since);
  return { ...spec, kind: "change", form };
}

/**
 * The declaration of a query. A query changes nothing and is not stored. Its `kind` is "question".
 */
interface QuerySpec<F extends Fields, State, Args, Style> extends Usage<Args, Style> {
  readonly number: number;
  readonly fields: F;
  /**
   * For a paged response (with `items` and `more`), returns the query for the items after `last`,
   * which is undefined for the first page. Without this method, the request itself is the query.
   */
  // deno-lint-ignore no-explicit-any
  page?(request: Args, last: any): FieldsOf<F>;
  apply(state: State, query: FieldsOf<F>): Packable;
  readonly response: AnyResponseForm;
}

export interface Query<F extends Fields, State, Args, Style>
  extends QuerySpec<F, State, Args, Style> {
  readonly kind: "question";
  readonly form: Form<F>;
}

export function query<F extends Fields, State, Args, Style>(
  spec: QuerySpec<F, State, Args, Style>,
): Query<F, State, Args, Style> {
  return { ...spec, kind: "question", form: new Form(spec.number, spec.fields) };
}

export function usageError(op: string, reason: string): TrilogError {
  return new TrilogError("unknown_command", `Cannot run ${op}: ${reason}`);
}
