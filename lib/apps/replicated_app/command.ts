/**
 * PURE. A command of a replicated application, declared in one place: how it is typed, how it is stored,
 * what it does, and how its answer reads. The language of the terminal, the codecs, the machine and
 * the client follow from the declarations.
 */

import { type Codec, text } from "../../base/codec.ts";
import { type ErrorCode, TrilogError } from "../../base/errors.ts";
import type { Packable } from "../../base/msgpack.ts";
import type { ApplyContext } from "../../consensus/multiraft/state_machine.ts";
import { type Fields, type FieldsOf, Form } from "./variants.ts";

/** The words after a command: its flags by name, and the others in their order. */
export interface Typed {
  readonly args: readonly string[];
  readonly flags: ReadonlyMap<string, string>;
}

/** How a command is typed. `Style`: how the terminal writes values, where there is a choice. */
export interface Usage<Asked, Style = unknown> {
  /**
   * Such as `deposit ACCOUNT AMOUNT`: a word for each that is typed. `[PREFIX]` may be left out, and
   * a flag may stand for `OLD|--absent`.
   */
  readonly usage: string;
  readonly summary: string;
  /** Flags that take a value, such as `--ttl`. */
  readonly flags?: readonly string[];
  /** Flags that take none. */
  readonly bareFlags?: readonly string[];
  /** Reads the words, whose number is right; throws what is wrong with them. */
  read(typed: Typed, style: Style): Asked;
  /** What is asked, to follow "Cannot": `withdraw 5.00 from alice`. */
  text(asked: Asked): string;
  /** The same for the event log, where it says more. */
  logged?(asked: Asked): string;
  /** A refusal with this code prints nothing. */
  readonly silentCode?: ErrorCode;
}

/** How an answer reads. `asked`: the request that it answers. */
export interface Shown<Answered, Asked, Style> {
  /** Lines for a person, or the bytes of a value as they are. */
  lines(answer: Answered, asked: Asked, style: Style): readonly string[] | Uint8Array;
  /** The fields of a JSON object for a script. */
  json(answer: Answered, asked: Asked, style: Style): Record<string, unknown>;
}

/** The stored form of an answer, and how it reads. */
export class Answer<F extends Fields, Asked, Style> extends Form<F> {
  constructor(number: number, fields: F, readonly shown: Shown<FieldsOf<F>, Asked, Style>) {
    super(number, fields);
  }
}

// deno-lint-ignore no-explicit-any
type AnyAnswer = Answer<any, any, any>;

/** What a change states. It is stored as its number, a request id, and the fields. */
interface ChangeRules<F extends Fields, State, Style> extends Usage<FieldsOf<F>, Style> {
  readonly number: number;
  /** The level that it came with; default: the first. */
  readonly since?: number;
  readonly fields: F;
  /** The refusal of a command that is wrong whatever the state is, else null. */
  fault(command: FieldsOf<F>): Packable | null;
  /** Changes the state; gives the encoded answer, which may be a refusal. */
  apply(state: State, command: FieldsOf<F>, context: ApplyContext): Packable;
  /** The answer where it is not refused. */
  readonly answer: AnyAnswer;
}

export interface Change<F extends Fields, State, Style> extends ChangeRules<F, State, Style> {
  readonly kind: "change";
  readonly form: Form<{ readonly requestId: Codec<string> } & F>;
}

export function change<F extends Fields, State, Style>(
  rules: ChangeRules<F, State, Style>,
): Change<F, State, Style> {
  const form = new Form(rules.number, { requestId: text, ...rules.fields }, rules.since);
  return { ...rules, kind: "change", form };
}

/** What a question states. It changes nothing, and is stored nowhere. */
interface QuestionRules<F extends Fields, State, Asked, Style> extends Usage<Asked, Style> {
  readonly number: number;
  readonly fields: F;
  /**
   * Where the answer comes by pages (`items`, `more`): the question for those after `last`, which
   * is undefined at first. Else a request is its question.
   */
  // deno-lint-ignore no-explicit-any
  page?(asked: Asked, last: any): FieldsOf<F>;
  apply(state: State, question: FieldsOf<F>): Packable;
  readonly answer: AnyAnswer;
}

export interface Question<F extends Fields, State, Asked, Style>
  extends QuestionRules<F, State, Asked, Style> {
  readonly kind: "question";
  readonly form: Form<F>;
}

export function question<F extends Fields, State, Asked, Style>(
  rules: QuestionRules<F, State, Asked, Style>,
): Question<F, State, Asked, Style> {
  return { ...rules, kind: "question", form: new Form(rules.number, rules.fields) };
}

export function wrongUsage(op: string, state: string): TrilogError {
  return new TrilogError("unknown_command", `Cannot run ${op}: ${state}`);
}
