/**
 * PURE. This module decodes the bytes from a terminal in raw mode into keys. It understands ECMA-48
 * control sequences as xterm sends them. A sequence or a character may be split across chunks at
 * any byte.
 */

export type Key =
  | { readonly kind: "text"; readonly text: string }
  | { readonly kind: "press"; readonly name: KeyName };

export type KeyName =
  | typeof CONTROL_KEYS[keyof typeof CONTROL_KEYS]
  | typeof ESCAPE_KEYS[keyof typeof ESCAPE_KEYS];

const CONTROL_KEYS = {
  "\x01": "home",
  "\x02": "left",
  "\x03": "interrupt",
  "\x04": "end_of_input",
  "\x05": "end",
  "\x06": "right",
  "\x08": "backspace",
  "\t": "tab",
  "\n": "enter",
  "\x0b": "delete_to_end",
  "\x0c": "clear_screen",
  "\r": "enter",
  "\x0e": "down",
  "\x10": "up",
  "\x15": "delete_to_start",
  "\x17": "delete_word_left",
  "\x19": "insert_deleted",
  "\x7f": "backspace",
} as const;

/**
 * Maps the characters that follow ESC to key names. `1;5C` is Ctrl+Right and `1;3C` is Alt+Right.
 */
const ESCAPE_KEYS = {
  "[A": "up",
  "[B": "down",
  "[C": "right",
  "[D": "left",
  "[H": "home",
  "[F": "end",
  "OA": "up",
  "OB": "down",
  "OC": "right",
  "OD": "left",
  "OH": "home",
  "OF": "end",
  "[1~": "home",
  "[7~": "home",
  "[4~": "end",
  "[8~": "end",
  "[3~": "delete",
  "[1;5C": "word_right",
  "[1;5D": "word_left",
  "[1;3C": "word_right",
  "[1;3D": "word_left",
  "f": "word_right",
  "b": "word_left",
  "d": "delete_word_right",
  "\x7f": "delete_word_left",
} as const;

// deno-lint-ignore no-control-regex
const SEQUENCE = /^\x1b(\[[0-?]*[ -/]*[@-~]|O[ -~]|[^[O])/;
const PASTE_START = "\x1b[200~";
const PASTE_END = "\x1b[201~";
/** An escape sequence that is still incomplete after this many characters is discarded. */
const MAX_SEQUENCE_LENGTH = 32;

export class KeyDecoder {
  private readonly decoder = new TextDecoder("utf-8", { ignoreBOM: true });
  private pending = "";
  private pasting = false;

  /** Returns the keys that these bytes complete. Incomplete input is kept for the next call. */
  decode(bytes: Uint8Array): Key[] {
    this.pending += this.decoder.decode(bytes, { stream: true });
    const keys: Key[] = [];
    while (this.pending !== "" && this.consumeNext(keys)) { /* Each call consumes input. */ }
    return keys;
  }

  /** Consumes one key or one run of text from the input. Returns false if more bytes are needed. */
  private consumeNext(keys: Key[]): boolean {
    if (this.pasting) return this.consumePaste(keys);
    if (this.pending.startsWith(PASTE_START)) {
      this.pending = this.pending.slice(PASTE_START.length);
      this.pasting = true;
      return true;
    }
    if (this.pending[0] === "\x1b") return this.consumeSequence(keys);
    // deno-lint-ignore no-control-regex
    const text = /^[^\x00-\x1f\x7f]*/.exec(this.pending)![0];
    if (text !== "") {
      keys.push({ kind: "text", text });
      this.pending = this.pending.slice(text.length);
      return true;
    }
    keys.push(...keyPressOf(CONTROL_KEYS, this.pending[0]));
    // CR LF is one Enter.
    const length = this.pending.startsWith("\r\n") ? 2 : 1;
    this.pending = this.pending.slice(length);
    return true;
  }

  private consumeSequence(keys: Key[]): boolean {
    const match = SEQUENCE.exec(this.pending);
    if (match === null) {
      if (this.pending.length < MAX_SEQUENCE_LENGTH) return false;
      this.pending = this.pending.slice(MAX_SEQUENCE_LENGTH);
      return true;
    }
    keys.push(...keyPressOf(ESCAPE_KEYS, match[1]));
    this.pending = this.pending.slice(match[0].length);
    return true;
  }

  /** Consumes pasted text. A newline acts as Enter, and other control characters have no effect. */
  private consumePaste(keys: Key[]): boolean {
    const end = this.pending.indexOf(PASTE_END);
    const pasted = end < 0 ? this.pendingPaste() : this.pending.slice(0, end);
    for (const [index, line] of pasted.split(/\r\n|\r|\n/).entries()) {
      if (index > 0) keys.push({ kind: "press", name: "enter" });
      // deno-lint-ignore no-control-regex
      const text = line.replaceAll("\t", " ").replace(/[\x00-\x1f\x7f]/g, "");
      if (text !== "") keys.push({ kind: "text", text });
    }
    this.pending = this.pending.slice(pasted.length);
    if (end < 0) return false;
    this.pending = this.pending.slice(PASTE_END.length);
    this.pasting = false;
    return true;
  }

  /**
   * Returns the pending pasted text. It omits a suffix that may be the start of the end-of-paste
   * marker, and a final CR that may be followed by LF.
   */
  private pendingPaste(): string {
    const escapeIndex = this.pending.lastIndexOf("\x1b");
    const withoutTrailingCr = this.pending.endsWith("\r")
      ? this.pending.slice(0, -1)
      : this.pending;
    const mayBeEnd = escapeIndex >= 0 && PASTE_END.startsWith(this.pending.slice(escapeIndex));
    return mayBeEnd ? this.pending.slice(0, escapeIndex) : withoutTrailingCr;
  }
}

/** Returns the key that `table` maps `sequence` to, or an empty list. */
function keyPressOf(table: Readonly<Record<string, KeyName>>, sequence: string): Key[] {
  return sequence in table ? [{ kind: "press", name: table[sequence] }] : [];
}
