/** PURE. Reads patterns in the syntax of RE2, as far as it matters for names: without scripts of Unicode. */

import { kafkaError, KafkaRefusal } from "./error_codes.ts";

export type Expression =
  | { readonly kind: "character"; readonly takes: (character: string) => boolean }
  | { readonly kind: "place"; readonly holds: (name: string, at: number) => boolean }
  | { readonly kind: "sequence" | "choice"; readonly parts: readonly Expression[] }
  | {
    readonly kind: "repeat";
    readonly part: Expression;
    readonly least: number;
    readonly most: number;
  };

const LONGEST = 10_000;
const DEEPEST = 100;
const MOST_REPEATS = 1_000;

/** What stands for one character: a class, an escape, or itself. */
const CHARACTER =
  /\[\^?\]?(?:\[:\w+:\]|\\.|(?!\[:\w+:\])[^\]\\])*\]|\\(?:x[\da-fA-F]{2}|[pP](?:\{\w+\}|\w)|[^\dxpP])|[^[\\*+?]/sy;
const GROUP = /\((?:\?P?<\w+>|\?([imsU]*)(?:-([imsU]+))?([:)])|(?!\?))/y;
const REPEAT = /(?:([*+?])|\{(\d+)(,(\d*))?\})\??/y;
const PLACE = /[$^]|\\[AzbB]/y;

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

export function invalidPattern(state: string): KafkaRefusal {
  const message = `Cannot match the pattern: ${state}`;
  return new KafkaRefusal(kafkaError.invalidRegularExpression, message);
}

/** Throws {@link KafkaRefusal}. */
export function readPattern(text: string): Expression {
  if (text.length > LONGEST) throw invalidPattern(`it has more than ${LONGEST} characters`);
  const unquoted = text.replace(
    /\\Q(.*?)(?:\\E|$)|\\./gs,
    (escape, quoted?: string) => quoted?.replace(/\W/g, "\\$&") ?? escape,
  );
  return new PatternReader(unquoted).all();
}

class PatternReader {
  private at = 0;
  private ignoresCase = false;

  constructor(private readonly text: string) {}

  all(): Expression {
    const expression = this.choice(0);
    if (this.at < this.text.length) throw this.unexpected();
    return expression;
  }

  private choice(depth: number): Expression {
    if (depth > DEEPEST) throw invalidPattern(`it has more than ${DEEPEST} groups in each other`);
    const parts = [this.sequence(depth)];
    while (this.take(/\|/y) !== null) parts.push(this.sequence(depth));
    return { kind: "choice", parts };
  }

  private sequence(depth: number): Expression {
    const parts: Expression[] = [];
    while (this.at < this.text.length && !"|)".includes(this.text[this.at])) {
      parts.push(this.repeated(this.single(depth)));
    }
    return { kind: "sequence", parts };
  }

  private repeated(part: Expression): Expression {
    const found = this.take(REPEAT);
    if (found === null) return part;
    const [, sign, from, range, to] = found;
    if (sign !== undefined) {
      const least = sign === "+" ? 1 : 0;
      return { kind: "repeat", part, least, most: sign === "?" ? 1 : Infinity };
    }
    const least = Number(from);
    const most = range === undefined ? least : to === "" ? Infinity : Number(to);
    if (most < least || Number(to || from) > MOST_REPEATS) {
      throw invalidPattern(`${found[0]} is no count from 0 to ${MOST_REPEATS}`);
    }
    return { kind: "repeat", part, least, most };
  }

  private single(depth: number): Expression {
    if (this.text[this.at] === "(") return this.group(depth);
    const place = this.take(PLACE);
    if (place !== null) return { kind: "place", holds: placeOf(place[0]) };
    const character = this.take(CHARACTER);
    if (character === null) throw this.unexpected();
    return { kind: "character", takes: characterOf(character[0], this.ignoresCase) };
  }

  private group(depth: number): Expression {
    const found = this.take(GROUP);
    if (found === null) throw this.unexpected();
    const [, set, cleared, end] = found;
    const outside = this.ignoresCase;
    if (set?.includes("i")) this.ignoresCase = true;
    if (cleared?.includes("i")) this.ignoresCase = false;
    // Flags alone hold to the end of the group around them.
    if (end === ")") return { kind: "sequence", parts: [] };
    const inner = this.choice(depth + 1);
    if (this.take(/\)/y) === null) throw invalidPattern("a ) is missing");
    this.ignoresCase = outside;
    return inner;
  }

  private take(token: RegExp): RegExpExecArray | null {
    token.lastIndex = this.at;
    const found = token.exec(this.text);
    if (found !== null) this.at = token.lastIndex;
    return found;
  }

  private unexpected(): KafkaRefusal {
    return invalidPattern(`RE2 has no ${JSON.stringify(this.text.slice(this.at, this.at + 4))}`);
  }
}

function placeOf(token: string): (name: string, at: number) => boolean {
  if (token === "^" || token === "\\A") return (_, at) => at === 0;
  if (token === "$" || token === "\\z") return (name, at) => at === name.length;
  const isWord = (name: string, at: number) => /\w/.test(name.charAt(at));
  return (name, at) => (isWord(name, at - 1) !== isWord(name, at)) === (token === "\\b");
}

/** A single character leaves JavaScript's own patterns nothing to go back to. */
function characterOf(token: string, ignoresCase: boolean): (character: string) => boolean {
  const hasProperty = /\\[pP]/.test(token);
  const source = token
    .replace(/^(\[\^?)\]/, "$1\\]")
    .replace(/\[:(\w+):\]/g, (named, name) => {
      if (Object.hasOwn(NAMED_CLASSES, name)) return NAMED_CLASSES[name];
      throw invalidPattern(`RE2 has no ${named}`);
    })
    .replace(/(\\[pP])(\w)/g, "$1{$2}");
  try {
    const one = new RegExp(source, (ignoresCase ? "i" : "") + (hasProperty ? "u" : ""));
    return (character) => one.test(character);
  } catch {
    throw invalidPattern(`RE2 has no ${JSON.stringify(token.slice(0, 100))}`);
  }
}
