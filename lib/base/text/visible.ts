/** This module escapes untrusted text, so that no control character reaches a terminal. */

/** The maximum number of characters of untrusted text that a message quotes. */
const MAX_QUOTED_CHARACTERS = 60;

/**
 * Matches characters that are invisible or look like a space, and the replacement character for
 * invalid bytes.
 */
const INVISIBLE = /[\p{C}\p{Zl}\p{Zp}\ufffd]|(?! )\p{Zs}/u;
/** Matches printable ASCII without quotes and backslashes. Every step quotes its name in advance. */
const PLAIN = /^[ !#-[\]-~]*$/;

/**
 * Returns `text` in quotes, with invisible characters escaped as `\u{...}`. Long text is truncated.
 */
export function visible(text: string): string {
  if (text.length <= MAX_QUOTED_CHARACTERS && PLAIN.test(text)) return `"${text}"`;
  const characters = [...text.slice(0, MAX_QUOTED_CHARACTERS * 2)];
  const escapedText = characters.slice(0, MAX_QUOTED_CHARACTERS).map(escaped).join("");
  const isTruncated = characters.length > MAX_QUOTED_CHARACTERS ||
    text.length > MAX_QUOTED_CHARACTERS * 2;
  return `"${escapedText}"${isTruncated ? "..." : ""}`;
}

function escaped(character: string): string {
  if (character === '"' || character === "\\") return `\\${character}`;
  return INVISIBLE.test(character) ? unicodeEscape(character) : character;
}

function unicodeEscape(character: string): string {
  return `\\u{${character.codePointAt(0)!.toString(16)}}`;
}

/**
 * Matches characters that move the cursor, change colors, break a line or change the text
 * direction.
 */
// deno-lint-ignore no-control-regex
const CONTROLS = /[\u0000-\u001f\u007f-\u009f\u2028\u2029\u202a-\u202e\u2066-\u2069]/g;

/**
 * Escapes the control characters in `text` as `\u{...}`, for logs, tables and messages. `allowedControl` is
 * one control character to leave unchanged, such as the caller's own newlines.
 */
export function printable(text: string, allowedControl = ""): string {
  return text.replace(
    CONTROLS,
    (control) => control === allowedControl ? control : unicodeEscape(control),
  );
}

/** Like {@link printable}, but keeps tabs and line endings, including those of Windows. */
export function printableLines(text: string): string {
  return text.replace(
    CONTROLS,
    (control, at: number) =>
      control === "\n" || control === "\t" || text.startsWith("\r\n", at)
        ? control
        : unicodeEscape(control),
  );
}

/**
 * Returns a value as JSON without control characters. `JSON.stringify` alone escapes only those
 * below U+0020.
 */
export function printableJson(value: unknown): string {
  return withoutControls(JSON.stringify(value));
}

/** Escapes the control characters of JSON that has no white space between its tokens. */
export function withoutControls(json: string): string {
  return json.replace(
    CONTROLS,
    (control) => `\\u${control.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}
