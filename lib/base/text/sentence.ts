/**
 * PURE. A sentence is a message that keeps its phrases (`phrases.ts`) apart from its fixed text, so
 * that a front end can write it in its own words. An ordinary template turns a sentence into a
 * string and loses the phrases, so a message that includes another is built with {@link sentence}.
 */

import {
  type FieldsOf,
  type Phrase,
  PHRASE_FIELDS,
  type PhraseKind,
  type Wording,
} from "./phrases.ts";

export type Text = string | Sentence;

export type Part = string | Phrase;

export class Sentence {
  /** No part is an empty string, and no two strings are adjacent. */
  readonly parts: readonly Part[];

  constructor(parts: readonly Part[]) {
    const merged: Part[] = [];
    for (const part of parts) {
      const last = merged.at(-1);
      if (typeof part === "string" && typeof last === "string") merged[merged.length - 1] += part;
      else if (part !== "") merged.push(part);
    }
    this.parts = merged;
  }

  static of(text: Text): Sentence {
    return typeof text === "string" ? new Sentence([text]) : text;
  }

  get hasPhrases(): boolean {
    return this.parts.some((part) => typeof part !== "string");
  }

  has(kind: PhraseKind): boolean {
    return this.parts.some((part) => typeof part !== "string" && part.kind === kind);
  }

  /** Returns each phrase with its index in the text. */
  placedPhrases(): { readonly start: number; readonly phrase: Phrase }[] {
    let end = 0;
    return this.parts.flatMap((part) => {
      const start = end;
      end += textOf(part).length;
      return typeof part === "string" ? [] : [{ start, phrase: part }];
    });
  }

  /** Returns the sentence in a front end's words, or this one if the wording changes nothing. */
  in(wording: Wording): Sentence {
    const parts = this.parts.map((part) => {
      if (typeof part === "string") return part;
      const text = wording[part.kind]?.(part.fields as never) ?? part.text;
      return text === part.text ? part : text;
    });
    return parts.every((part, index) => part === this.parts[index]) ? this : new Sentence(parts);
  }

  /** Like a string's `slice`, without negative indexes. A phrase that is cut becomes fixed text. */
  slice(start: number, end = Infinity): Sentence {
    let offset = 0;
    return new Sentence(this.parts.map((part) => {
      const text = textOf(part);
      const kept = text.slice(Math.max(0, start - offset), Math.max(0, end - offset));
      offset += text.length;
      return kept === text ? part : kept;
    }));
  }

  toString(): string {
    return this.parts.map(textOf).join("");
  }

  toJSON(): string {
    return this.toString();
  }
}

function textOf(part: Part): string {
  return typeof part === "string" ? part : part.text;
}

/** A template that keeps the phrases of the sentences in it. */
export function sentence(
  texts: TemplateStringsArray,
  ...values: readonly (Text | number | null)[]
): Sentence {
  return new Sentence(texts.flatMap((text, index) => {
    const value = index < values.length ? values[index] : "";
    return value instanceof Sentence ? [text, ...value.parts] : [text + value];
  }));
}

export function joined(texts: readonly Text[], separator: string): Sentence {
  return new Sentence(
    texts.flatMap((text, index) => [index === 0 ? "" : separator, ...Sentence.of(text).parts]),
  );
}

/** `text` has the words that servers and commands use. */
export function phrase<Kind extends PhraseKind>(
  kind: Kind,
  text: string,
  ...[fields]: typeof PHRASE_FIELDS[Kind] extends readonly [] ? [] : [FieldsOf<Kind>]
): Sentence {
  return new Sentence([{ kind, text, fields: fields ?? {} }]);
}

export type WireSentence = (string | string[])[];

/** A phrase is sent as its kind, its text and the values of its fields in their declared order. */
export function sentenceToWire({ parts }: Sentence): WireSentence {
  return parts.map((part) =>
    typeof part === "string"
      ? part
      : [part.kind, part.text, ...PHRASE_FIELDS[part.kind].map((name) => part.fields[name])]
  );
}

/** Returns null for anything else. A phrase of a later release becomes fixed text. */
export function sentenceFromWire(wire: unknown): Sentence | null {
  if (!Array.isArray(wire)) return null;
  const parts: Part[] = [];
  for (const part of wire) {
    if (typeof part === "string") parts.push(part);
    else if (isWirePhrase(part)) parts.push(phraseOf(part[0], part[1], part.slice(2)));
    else return null;
  }
  return new Sentence(parts);
}

function isWirePhrase(part: unknown): part is string[] {
  return Array.isArray(part) && part.length >= 2 && part.every((item) => typeof item === "string");
}

/** `values` has the fields in their declared order. Returns `text` for an unknown kind. */
export function phraseOf(kind: string, text: string, values: readonly string[]): Part {
  if (!Object.hasOwn(PHRASE_FIELDS, kind)) return text;
  const names: readonly string[] = PHRASE_FIELDS[kind as PhraseKind];
  if (values.length < names.length) return text;
  const fields = Object.fromEntries(names.map((name, index) => [name, values[index]]));
  return { kind: kind as PhraseKind, text, fields };
}
