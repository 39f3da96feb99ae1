/**
 * This module finds durations in Go sources that lack a unit, and therefore count nanoseconds.
 * Running the program cannot reveal all of them: a server that polls an expired deadline behaves
 * like one that ignores heartbeats. The search reads text and knows neither types nor scopes, so a
 * name counts as a plain number only if all its assignments are one.
 */

import type { FileTexts } from "../language.ts";

const COMMENT_OR_STRING = /\/\/.*|\/\*[^]*?\*\/|"(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])*'|`[^`]*`/g;
/** Each of these ends where an expression begins. */
const ASSIGNMENT = /\b(\w+)(?:[ \t]+[\w.]+[ \t]*=|[ \t]*[:*+]?=|:)(?!=)/g;
/** An `Add` that begins a statement belongs to a counter or a `WaitGroup`, and not to a time. */
const DURATION_ARGUMENT =
  /\btime\.(?:Sleep|After|AfterFunc|Tick|New\w+)\(|\.Reset\(|\.(?<!^[ \t]*[\w.]+)Add\(/gm;
const COMPARISON = /(\w+|(?:\btime\.Since|\.Sub)\([^()\n]*\))[ \t]*[<>]=?/g;

/** Matches names whose value the search cannot follow: parameters, quotients and tuples. */
const UNKNOWN_NAMES = /\b(?:\w+ time\.Duration[,)]|\w+ *\/=|[\w.]+(?:, *[\w.]+)+ *:?=(?!=))/g;
const FUNCTION = /^func (?:\([^)]*\) )?(\w+)\((.*\}$|[^]*?^\})/gm;
const ELAPSED_TIME = /(?:\btime\.Since|\.Sub)\([^()]*\)$/;
/** These calls have a unit only if their argument has one. */
const NEUTRAL_CALL = /\b(?:time\.Duration|u?int\d*|float\d+|[\w.]+\.(?:Int\w*|Float\d+))\(/g;
const NAME = /\b(?:\w+\.)*([A-Za-z_]\w*)/g;
/** A smaller number is no timeout, and a larger one or a factor of 1000 is meant as nanoseconds. */
const MILLISECONDS = /\b\d{2,4}\b/;
const NANOSECONDS = /\d{5}|\d[_e]\d|\*\s*1000\b|\b1000\s*\*/;
const MAX_DEPTH = 5;

/** The expressions that are assigned to each name, or that the function of that name returns. */
type Definitions = ReadonlyMap<string, readonly string[]>;

/** Returns the lines of a package that use a plain number as a duration, such as `raft.go:12`. */
export function durationsWithoutUnit(files: FileTexts): string[] {
  const sources = Object.entries(files).map(([path, text]) => ({
    path,
    code: text.replace(COMMENT_OR_STRING, (found) => found.replace(/[^\n]/g, " ")),
  }));
  const definitions = definitionsIn(sources.map(({ code }) => code));
  const isElapsedTime = (operand: string) =>
    (definitions.get(operand) ?? [operand]).every((value) => ELAPSED_TIME.test(value));
  const lines = sources.flatMap(({ path, code }) => {
    const comparisons = [...code.matchAll(COMPARISON)].filter(([, left]) => isElapsedTime(left));
    return [...code.matchAll(DURATION_ARGUMENT), ...comparisons]
      .filter((match) => lacksUnit(expressionAfter(match), definitions))
      .map(({ index }) => code.slice(0, index).split("\n").length)
      .sort((left, right) => left - right)
      .map((line) => `${path}:${line}`);
  });
  return [...new Set(lines)];
}

function definitionsIn(codes: readonly string[]): Definitions {
  const definitions = new Map<string, string[]>();
  const add = (name: string, match: RegExpExecArray) => {
    const value = expressionAfter(match);
    if (value !== "") definitions.set(name, [...definitions.get(name) ?? [], value]);
  };
  for (const code of codes) {
    for (const match of code.matchAll(ASSIGNMENT)) {
      // In `var timeout time.Duration = 150`, the name precedes the type.
      add(/^(?:var|const)\s+(\w+)/.exec(match[0])?.[1] ?? match[1], match);
    }
    for (const [, name, body] of code.matchAll(FUNCTION)) {
      for (const match of body.matchAll(/\breturn\b/g)) add(name, match);
    }
  }
  for (const [names] of codes.flatMap((code) => [...code.matchAll(UNKNOWN_NAMES)])) {
    for (const [, name] of names.matchAll(NAME)) definitions.delete(name);
  }
  return definitions;
}

function expressionAfter({ 0: found, index, input }: RegExpExecArray): string {
  return partsOf(input, index + found.length, /[,;{}&|]/).next().value!;
}

/** Yields the parts between the separators outside parentheses, up to the end of the expression. */
function* partsOf(code: string, from: number, separator: RegExp): Generator<string, void> {
  let [start, depth] = [from, 0];
  for (let at = from;; at += 1) {
    depth += Number(code[at] === "(") - Number(code[at] === ")");
    const isLineEnd = code[at] === "\n" && !/[-+*/]\s*$/.test(code.slice(start, at));
    const isEnd = at === code.length || depth < 0 || (depth === 0 && isLineEnd);
    if (!isEnd && (depth > 0 || !separator.test(code[at]))) continue;
    yield code.slice(start, at).trim();
    if (isEnd) return;
    start = at + 1;
  }
}

/** One term without a unit is enough, as in `minTimeout + time.Duration(rand.Intn(150))`. */
function lacksUnit(expression: string, definitions: Definitions, depth = 0): boolean {
  return [...partsOf(expression, 0, /\+/)].some((term) => {
    const name = /^(?:\w+\.)*([A-Za-z_]\w*)(?:\(\))?$/.exec(term)?.[1];
    if (name === undefined) return MILLISECONDS.test(numbersIn(term, definitions, depth) ?? "");
    const values = depth < MAX_DEPTH ? definitions.get(name) : undefined;
    return values?.every((value) => lacksUnit(value, definitions, depth + 1)) ?? false;
  });
}

/** Returns a text with the numbers of which an expression consists, or null if it may have a unit. */
function numbersIn(expression: string, definitions: Definitions, depth: number): string | null {
  if (depth > MAX_DEPTH || NANOSECONDS.test(expression)) return null;
  const arithmetic = expression.replace(NEUTRAL_CALL, "(");
  let numbers = arithmetic;
  for (const [, name] of arithmetic.matchAll(NAME)) {
    const values = definitions.get(name);
    if (values === undefined) return null;
    for (const value of values) {
      const inner = numbersIn(value, definitions, depth + 1);
      if (inner === null) return null;
      numbers += ` ${inner}`;
    }
  }
  return numbers;
}
