/**
 * PURE. This module describes a replicated application as tables of its commands and responses. The
 * request and response types and their stored formats are derived from these tables.
 */

import type { ErrorCode } from "../../base/errors.ts";
import { type Packable, packTemporary } from "../../base/encoding/msgpack.ts";
import {
  type Fields,
  Form,
  type Forms,
  type UnionOf,
  type Variant,
  Variants,
} from "../../base/encoding/variants.ts";

/**
 * A declaration made by `change` or `query`. The kind "change" is a write command, and "question"
 * is a read-only query. A command of kind "other" exists only in the terminal and is neither stored
 * nor sent. A declaration without `usage` is available only to programs.
 */
interface Command {
  readonly kind: "change" | "question" | "other";
  readonly form?: { readonly fields: Fields };
}
type Commands = { readonly [op: string]: Command };

/** The stored formats of the commands of one kind. */
type FormsOf<C extends Commands, Kind> = {
  readonly [Op in keyof C as C[Op]["kind"] extends Kind ? Op : never]: NonNullable<C[Op]["form"]>;
};

/** A request as parsed from user input. `requestId` is null if the user gave none. */
type Requests<C extends Commands> = {
  [Op in keyof C]: C[Op] extends { read(...parameters: never): infer Asked }
    ? { readonly op: Op } & Asked & UserRequestId<C[Op]["kind"]>
    : never;
}[keyof C];
type UserRequestId<Kind> = Kind extends "change" ? { readonly requestId: string | null } : unknown;

/** The query for the number of write requests recorded so far. Every application supports it. */
const countQuery = { requests: new Form(5, {}) };
type Queries<C extends Commands> = FormsOf<C, "question"> & typeof countQuery;

export interface ApplicationOptions<C extends Commands, A extends Forms> {
  /** The application's name for messages, such as "bank". */
  readonly name: string;
  /** The commands, in the order in which the help lists them. */
  readonly commands: C;
  /**
   * The responses. They must include `refused`, which has an error code, and `requests`, the
   * response to the request count query.
   */
  readonly responses: A;
  /** Returns an encoded refusal that does not refer to any value in the state. */
  refuse(code: ErrorCode): Packable;
  /**
   * Returns the reason for a refusal, worded to follow a prefix such as "Cannot deposit 1.00 to
   * alice:".
   */
  // deno-lint-ignore no-explicit-any
  reasonOf(refusal: any): string;
  /**
   * The code and text for a request that certainly had no effect. By default, the code of its last
   * error is used.
   */
  readonly noEffectError?: { readonly code: ErrorCode; readonly text: string };
  /**
   * The separator between the lines of a response when the output is a pipe. The default is a
   * newline.
   */
  readonly separator?: string;
  /** The maximum length of a command line. */
  readonly lineCharacters?: number;
}

// deno-lint-ignore no-explicit-any
export type AnyApplication = Application<any, any>;

export type RequestOf<App> = App extends Application<infer C, infer _> ? Requests<C> : never;
export type CommandOf<App extends AnyApplication> = Variant<App["changes"]>;
export type QueryOf<App extends AnyApplication> = Variant<App["queries"]>;
export type ResponseOf<App extends AnyApplication> = Variant<App["responses"]>;

export class Application<C extends Commands, A extends Forms> {
  readonly changes: Variants<"op", FormsOf<C, "change">>;
  readonly queries: Variants<"op", Queries<C>>;
  readonly responses: Variants<"kind", A>;

  constructor(readonly options: ApplicationOptions<C, A>) {
    const formsOf = <Kind>(kind: Kind) => {
      const found = Object.entries(options.commands).filter(([, command]) => command.kind === kind);
      return Object.fromEntries(found.map(([op, { form }]) => [op, form])) as FormsOf<C, Kind>;
    };
    this.changes = new Variants("op", formsOf("change" as const));
    this.queries = new Variants("op", { ...formsOf("question" as const), ...countQuery });
    this.responses = new Variants("kind", options.responses);
  }

  readonly encodeCommand = (command: UnionOf<"op", FormsOf<C, "change">>): Uint8Array =>
    this.changes.pack(command);

  /**
   * Encodes a command with a request id. The id is set as the first encoded field, which is cheaper
   * than copying the request.
   */
  encodeChange(request: UnionOf<"op", FormsOf<C, "change">>, requestId: string): Uint8Array {
    const fields = this.changes.encode(request) as Packable[];
    fields[1] = requestId;
    return packTemporary(fields);
  }

  /**
   * Decodes a command without validating its values. Returns null if the bytes are not a command.
   */
  readonly decodeCommand = (bytes: Uint8Array): UnionOf<"op", FormsOf<C, "change">> | null =>
    this.changes.unpack(bytes);

  readonly encodeQuery = (query: UnionOf<"op", Queries<C>>): Uint8Array => this.queries.pack(query);

  readonly decodeQuery = (bytes: Uint8Array): UnionOf<"op", Queries<C>> | null =>
    this.queries.unpack(bytes);

  /** Decodes a response. A kind of response that a newer version added is decoded as a refusal. */
  readonly decodeResponse = (packed: Packable): UnionOf<"kind", A> =>
    this.responses.decode(packed) ??
      this.responses.decode(this.options.refuse("unsupported_version"))!;

  /** Describes a stored command for the event log. */
  readonly describeCommand = (bytes: Uint8Array): string =>
    this.describe(this.decodeCommand(bytes));

  readonly describeQuery = (bytes: Uint8Array): string => this.describe(this.decodeQuery(bytes));

  private describe(request: { readonly op: string } | null): string {
    if (request === null) return "nonsense";
    // deno-lint-ignore no-explicit-any
    const { logged, text } = (this.options.commands[request.op] ?? {}) as any;
    return (logged ?? text)?.(request) ?? request.op;
  }
}
