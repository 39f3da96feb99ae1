/**
 * PURE. This module parses regular expressions in RE2 syntax. It supports what matters for topic
 * names, and omits Unicode scripts.
 */

import { kafkaError, KafkaRefusal } from "../wire/error_codes.ts";

export type Expression =
  | { readonly kind: "character"; readonly matches: (character: string) => boolean }
  | { readonly kind: "assertion"; readonly holdsAt: (name: string, position: number) => boolean }
  | { readonly kind: "sequence" | "choice"; readonly parts: readonly Expression[] }
  | {
    readonly kind: "repeat";
    readonly part: Expression;
    readonly min: number;
    readonly max: number;
  };

const MAX_PATTERN_LENGTH = 10_000;
const MAX_NESTING_DEPTH = 100;
const MAX_REPEATS = 1_000;

/** Matches a token that stands for one character: a character class, an escape or a literal. */
const CHARACTER =
  /\[\^?\]?(?:\[:\w+:\]|\\.|(?!\[:\w+:\])[^\]\\])*\]|\\(?:x[\da-fA-F]{2}|[pP](?:\{\w+\}|\w)|[^\dxpP])|[^[\\*+?]/sy;
const GROUP = /\((?:\?P?<\w+>|\?([imsU]*)(?:-([imsU]+))?([:)])|(?!\?))/y;
const REPEAT = /(?:([*+?])|\{(\d+)(,(\d*))?\})\??/y;
const ASSERTION = /[$^]|\\[AzbB]/y;

const NAMED_CLASSES: Readonly<Record<string, string>> = {
  alnum: "0-9A-Za-z",
  alpha: "A-Za-z",
  ascii: "\\x00-\\x7f",
  blank: " \\t",
  cntrl: "\\x00-\\x1f",
  digit: "0-9",
  graph: "!-~",
  lower: "a-z",
  print: " -~",
  punct: "!-/:-@\\[-`{-~",
  space: "\\s",
  upper: "A-Z",
  word: "\\w",
  xdigit: "0-9A-Fa-f",
};

export function invalidPattern(reason: string): KafkaRefusal {
  const message = `Cannot use the regular expression: ${reason}`;
  return new KafkaRefusal(kafkaError.invalidRegularExpression, message);
}

/** Parses a pattern into an expression tree. Throws {@link KafkaRefusal} if it is invalid. */
export function parsePattern(text: string): Expression {
  if (text.length > MAX_PATTERN_LENGTH) {
    throw invalidPattern(`the pattern has more than ${MAX_PATTERN_LENGTH} characters`);
  }
  const unquoted = text.replace(
    /\\Q(.*?)(?:\\E|$)|\\./gs,
    (escape, quoted?: string) => quoted?.replace(/\W/g, "\\$&") ?? escape,
  );
  return new PatternParser(unquoted).parse();
}

class PatternParser {
  private position = 0;
  private ignoresCase = false;

  constructor(private readonly text: string) {}

  parse(): Expression {
    const expression = this.choice(0);
    if (this.position < this.text.length) throw this.unexpected();
    return expression;
  }

  private choice(depth: number): Expression {
    if (depth > MAX_NESTING_DEPTH) {
      throw invalidPattern(`groups are nested more than ${MAX_NESTING_DEPTH} levels deep`);
    }
    const parts = [this.sequence(depth)];
    while (this.consume(/\|/y) !== null) parts.push(this.sequence(depth));
    return { kind: "choice", parts };
  }

  private sequence(depth: number): Expression {
    const parts: Expression[] = [];
    while (this.position < this.text.length && !"|)".includes(this.text[this.position])) {
      parts.push(this.repeated(this.atom(depth)));
    }
    return { kind: "sequence", parts };
  }

  private repeated(part: Expression): Expression {
    const match = this.consume(REPEAT);
    if (match === null) return part;
    const [, quantifier, from, range, to] = match;
    if (quantifier !== undefined) {
      const min = quantifier === "+" ? 1 : 0;
      return { kind: "repeat", part, min, max: quantifier === "?" ? 1 : Infinity };
    }
    const min = Number(from);
    const max = range === undefined ? min : to === "" ? Infinity : Number(to);
    if (max < min || Number(to || from) > MAX_REPEATS) {
      throw invalidPattern(`${match[0]} is not a valid repetition count from 0 to ${MAX_REPEATS}`);
    }
    return { kind: "repeat", part, min, max };
  }

  private atom(depth: number): Expression {
    if (this.text[this.position] === "(") return this.group(depth);
    const assertion = this.consume(ASSERTION);
    if (assertion !== null) return { kind: "assertion", holdsAt: assertionOf(assertion[0]) };
    const character = this.consume(CHARACTER);
    if (character === null) throw this.unexpected();
    return { kind: "character", matches: characterOf(character[0], this.ignoresCase) };
  }

  private group(depth: number): Expression {
    const match = this.consume(GROUP);
    if (match === null) throw this.unexpected();
    const [, setFlags, clearedFlags, end] = match;
    const outerIgnoresCase = this.ignoresCase;
    if (setFlags?.includes("i")) this.ignoresCase = true;
    if (clearedFlags?.includes("i")) this.ignoresCase = false;
    // A group that contains only flags, such as `(?i)`, sets those flags until the end of the
    // enclosing group.
    if (end === ")") return { kind: "sequence", parts: [] };
    const inner = this.choice(depth + 1);
    if (this.consume(/\)/y) === null) throw invalidPattern("a closing parenthesis is missing");
    this.ignoresCase = outerIgnoresCase;
    return inner;
  }

  private consume(token: RegExp): RegExpExecArray | null {
    token.lastIndex = this.position;
    const match = token.exec(this.text);
    if (match !== null) this.position = token.lastIndex;
    return match;
  }

  private unexpected(): KafkaRefusal {
    return invalidPattern(
      `the syntax at ${
        JSON.stringify(this.text.slice(this.position, this.position + 4))
      } is not valid ` +
        "in RE2",
    );
  }
}

function assertionOf(token: string): (name: string, position: number) => boolean {
  if (token === "^" || token === "\\A") return (_, position) => position === 0;
  if (token === "$" || token === "\\z") return (name, position) => position === name.length;
  const isWord = (name: string, position: number) => /\w/.test(name.charAt(position));
  return (name, position) =>
    (isWord(name, position - 1) !== isWord(name, position)) === (token === "\\b");
}

/**
 * Returns a predicate for a single-character token. `RegExp` is safe here, because one character
 * cannot cause backtracking.
 */
function characterOf(token: string, ignoresCase: boolean): (character: string) => boolean {
  const hasProperty = /\\[pP]/.test(token);
  const source = token
    .replace(/^(\[\^?)\]/, "$1\\]")
    .replace(/\[:(\w+):\]/g, (named, name) => {
      if (Object.hasOwn(NAMED_CLASSES, name)) return NAMED_CLASSES[name];
      throw invalidPattern(`RE2 has no character class ${named}`);
    })
    .replace(/(\\[pP])(\w)/g, "$1{$2}");
  try {
    const regExp = new RegExp(source, (ignoresCase ? "i" : "") + (hasProperty ? "u" : ""));
    return (character) => regExp.test(character);
  } catch {
    throw invalidPattern(`${JSON.stringify(token.slice(0, 100))} is not valid in RE2`);
  }
}
