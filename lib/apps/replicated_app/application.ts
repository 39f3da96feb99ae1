/**
 * PURE. A replicated application as tables of its commands and answers, and what follows from them: the
 * types of requests and answers, and their stored forms.
 */

import type { ErrorCode } from "../../base/errors.ts";
import { type Packable, packBriefly } from "../../base/msgpack.ts";
import { type Fields, Form, type Forms, type UnionOf, type Variant, Variants } from "./variants.ts";

/**
 * What `change` and `question` make; or the same without `usage`, for programs only; or a command
 * of kind "other", which is typed and neither stored nor sent.
 */
interface Command {
  readonly kind: "change" | "question" | "other";
  readonly form?: { readonly fields: Fields };
}
type Commands = { readonly [op: string]: Command };

/** The stored forms of the commands of one kind. */
type FormsOf<C extends Commands, Kind> = {
  readonly [Op in keyof C as C[Op]["kind"] extends Kind ? Op : never]: NonNullable<C[Op]["form"]>;
};

/** A request as it is typed; `requestId` is null where the user gave none. */
type Requests<C extends Commands> = {
  [Op in keyof C]: C[Op] extends { read(...given: never): infer Asked }
    ? { readonly op: Op } & Asked & OwnRequestId<C[Op]["kind"]>
    : never;
}[keyof C];
type OwnRequestId<Kind> = Kind extends "change" ? { readonly requestId: string | null } : unknown;

/** How many mutating requests were remembered so far: every application is asked that. */
const countQuestion = { requests: new Form(5, {}) };
type Questions<C extends Commands> = FormsOf<C, "question"> & typeof countQuestion;

export interface ApplicationOptions<C extends Commands, A extends Forms> {
  /** As in "the bank refused it". */
  readonly name: string;
  /** In the order of the help. */
  readonly commands: C;
  /** Among them `refused`, with a code, and `requests`, the answer to that question. */
  readonly answers: A;
  /** An encoded refusal that is about no value of the state. */
  refuse(code: ErrorCode): Packable;
  /** Why something was refused, to follow "Cannot deposit 1.00 to alice:". */
  // deno-lint-ignore no-explicit-any
  reasonOf(refusal: any): string;
  /** How a request that certainly did nothing is reported; default: by the code of its last error. */
  readonly undone?: { readonly code: ErrorCode; readonly text: string };
  /** Between the lines of an answer in a pipe; default: a newline. */
  readonly separator?: string;
  /** Longest line that is typed; a longer one is no command. */
  readonly lineCharacters?: number;
}

// deno-lint-ignore no-explicit-any
export type AnyApplication = Application<any, any>;

export type RequestOf<App> = App extends Application<infer C, infer _> ? Requests<C> : never;
export type CommandOf<App extends AnyApplication> = Variant<App["changes"]>;
export type QuestionOf<App extends AnyApplication> = Variant<App["questions"]>;
export type AnswerOf<App extends AnyApplication> = Variant<App["answers"]>;

export class Application<C extends Commands, A extends Forms> {
  readonly changes: Variants<"op", FormsOf<C, "change">>;
  readonly questions: Variants<"op", Questions<C>>;
  readonly answers: Variants<"kind", A>;

  constructor(readonly options: ApplicationOptions<C, A>) {
    const formsOf = <Kind>(kind: Kind) => {
      const found = Object.entries(options.commands).filter(([, command]) => command.kind === kind);
      return Object.fromEntries(found.map(([op, { form }]) => [op, form])) as FormsOf<C, Kind>;
    };
    this.changes = new Variants("op", formsOf("change" as const));
    this.questions = new Variants("op", { ...formsOf("question" as const), ...countQuestion });
    this.answers = new Variants("kind", options.answers);
  }

  readonly encodeCommand = (command: UnionOf<"op", FormsOf<C, "change">>): Uint8Array =>
    this.changes.pack(command);

  /** The same under an id, which is the first field: a copy of the request costs more than this. */
  encodeChange(request: UnionOf<"op", FormsOf<C, "change">>, requestId: string): Uint8Array {
    const fields = this.changes.encode(request) as Packable[];
    fields[1] = requestId;
    return packBriefly(fields);
  }

  /** The command in `bytes`, its values not yet judged; null where it is none. */
  readonly decodeCommand = (bytes: Uint8Array): UnionOf<"op", FormsOf<C, "change">> | null =>
    this.changes.unpack(bytes);

  readonly encodeQuestion = (question: UnionOf<"op", Questions<C>>): Uint8Array =>
    this.questions.pack(question);

  readonly decodeQuestion = (bytes: Uint8Array): UnionOf<"op", Questions<C>> | null =>
    this.questions.unpack(bytes);

  /** An answer of the machine; one of a kind that a newer version added reads as a refusal. */
  readonly decodeAnswer = (packed: Packable): UnionOf<"kind", A> =>
    this.answers.decode(packed) ??
      this.answers.decode(this.options.refuse("unsupported_version"))!;

  /** A stored command in the words of a log. */
  readonly describeCommand = (bytes: Uint8Array): string =>
    this.describe(this.decodeCommand(bytes));

  readonly describeQuestion = (bytes: Uint8Array): string =>
    this.describe(this.decodeQuestion(bytes));

  private describe(request: { readonly op: string } | null): string {
    if (request === null) return "nonsense";
    // deno-lint-ignore no-explicit-any
    const { logged, text } = (this.options.commands[request.op] ?? {}) as any;
    return (logged ?? text)?.(request) ?? request.op;
  }
}
