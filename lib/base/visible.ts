/** Text of strangers made safe to print: no control character reaches a terminal. */

/** Characters of a stranger's text that a message repeats. */
const SHOWN_CHARACTERS = 60;

/** What a person cannot see or tell from a blank, and what stands for bytes that are no text. */
const INVISIBLE = /[\p{C}\p{Zl}\p{Zp}\ufffd]|(?! )\p{Zs}/u;

/** `text` in quotes, with what does not show as `\u{...}`, and cut where it is long. */
export function visible(text: string): string {
  const characters = [...text.slice(0, SHOWN_CHARACTERS * 2)];
  const shown = characters.slice(0, SHOWN_CHARACTERS).map(escaped).join("");
  const cut = characters.length > SHOWN_CHARACTERS || text.length > SHOWN_CHARACTERS * 2;
  return `"${shown}"${cut ? "..." : ""}`;
}

function escaped(character: string): string {
  if (character === '"' || character === "\\") return `\\${character}`;
  return INVISIBLE.test(character) ? numbered(character) : character;
}

function numbered(character: string): string {
  return `\\u{${character.codePointAt(0)!.toString(16)}}`;
}

/** Characters that move a cursor, colour a terminal, break a line or turn its direction. */
// deno-lint-ignore no-control-regex
const CONTROLS = /[\u0000-\u001f\u007f-\u009f\u2028\u2029\u202a-\u202e\u2066-\u2069]/g;

/**
 * `text` for logs, tables and messages: as it is, but for control characters, which show as
 * `\u{...}`. `kept`: one of them that the caller writes on purpose, such as its own line ends.
 */
export function printable(text: string, kept = ""): string {
  return text.replace(CONTROLS, (control) => control === kept ? control : numbered(control));
}
