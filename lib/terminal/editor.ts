/**
 * PURE. This module is a line editor with the common Emacs key bindings. It turns keys into actions
 * for the caller, and renders the line. A line that is wider than the terminal scrolls
 * horizontally.
 */

import type { Key, KeyName } from "./keys.ts";
import { graphemes, graphemeWidth, textWidth } from "./width.ts";

/** The action that the caller must perform after a key press. */
export type EditorAction =
  | { readonly kind: "none" }
  /** The line or the cursor position changed, so the line must be redrawn. */
  | { readonly kind: "redraw" }
  | { readonly kind: "clear_screen" }
  /** The user pressed Enter. The editor is ready for the next line. */
  | { readonly kind: "submit"; readonly line: string }
  /** The user pressed Ctrl-C, which discards the line. `empty` is true if the line had no text. */
  | { readonly kind: "interrupt"; readonly empty: boolean }
  /** The user pressed Ctrl-D on an empty line. */
  | { readonly kind: "end_of_input" }
  /** The user pressed Tab and several completions match. The caller shows them and redraws. */
  | { readonly kind: "candidates"; readonly words: readonly string[] };

export interface EditorOptions {
  /**
   * Returns the completions for the last word of `before`, which is the text left of the cursor.
   */
  readonly complete?: (before: string) => readonly string[];
  /** The lines that the Up and Down keys recall, oldest first. */
  readonly history?: readonly string[];
  readonly maxHistory?: number;
}

const NONE: EditorAction = { kind: "none" };
const REDRAW: EditorAction = { kind: "redraw" };

export class LineEditor {
  /** The current line, with one grapheme (user-perceived character) per element. */
  private characters: string[] = [];
  private cursor = 0;
  private cutText = "";
  private readonly lines: string[];
  /** The index of the recalled line in `lines`. It equals `lines.length` for a new line. */
  private historyIndex: number;
  private draft = "";

  constructor(private readonly options: EditorOptions = {}) {
    this.lines = [...(options.history ?? [])];
    this.historyIndex = this.lines.length;
  }

  get line(): string {
    return this.characters.join("");
  }

  /** The text to the left of the cursor. */
  get before(): string {
    return this.characters.slice(0, this.cursor).join("");
  }

  get history(): readonly string[] {
    return this.lines;
  }

  handle(key: Key): EditorAction {
    if (key.kind === "text") return this.insert(key.text);
    return this.press(key.name);
  }

  /**
   * Returns the escape sequences that draw the prompt, line and cursor on the current row of a
   * terminal that is `columns` wide. Text that does not fit is scrolled out of view, so the row
   * never wraps.
   */
  render(prompt: string, columns: number): string {
    const availableColumns = Math.max(4, columns - textWidth(prompt) - 1);
    const widths = this.characters.map(graphemeWidth);
    let from = 0;
    let beforeCursor = widths.slice(0, this.cursor).reduce((sum, width) => sum + width, 0);
    while (beforeCursor > availableColumns) beforeCursor -= widths[from++];
    let to = this.cursor;
    let usedColumns = beforeCursor;
    while (to < widths.length && usedColumns + widths[to] <= availableColumns) {
      usedColumns += widths[to++];
    }
    const visibleText = this.characters.slice(from, to).join("");
    const column = textWidth(prompt) + beforeCursor;
    return `\r${prompt}${visibleText}\x1b[K\r${column > 0 ? `\x1b[${column}C` : ""}`;
  }

  private press(name: KeyName): EditorAction {
    const length = this.characters.length;
    switch (name) {
      case "enter":
        return this.submit();
      case "interrupt":
        this.reset();
        return { kind: "interrupt", empty: length === 0 };
      case "end_of_input":
        if (length === 0) return { kind: "end_of_input" };
        return this.remove(this.cursor, this.cursor + 1);
      case "clear_screen":
        return { kind: "clear_screen" };
      case "tab":
        return this.completeWord();
      case "up":
        return this.recall(this.historyIndex - 1);
      case "down":
        return this.recall(this.historyIndex + 1);
      case "insert_deleted":
        return this.insert(this.cutText);
      case "left":
        return this.move(this.cursor - 1);
      case "right":
        return this.move(this.cursor + 1);
      case "home":
        return this.move(0);
      case "end":
        return this.move(length);
      case "word_left":
        return this.move(this.wordStart());
      case "word_right":
        return this.move(this.wordEnd());
      case "backspace":
        return this.remove(this.cursor - 1, this.cursor);
      case "delete":
        return this.remove(this.cursor, this.cursor + 1);
      case "delete_word_left":
        return this.cut(this.wordStart(), this.cursor);
      case "delete_word_right":
        return this.cut(this.cursor, this.wordEnd());
      case "delete_to_start":
        return this.cut(0, this.cursor);
      case "delete_to_end":
        return this.cut(this.cursor, length);
    }
  }

  private insert(text: string): EditorAction {
    if (text === "") return NONE;
    const after = this.characters.slice(this.cursor).join("");
    // A combining accent merges with the preceding letter, so the line is split into graphemes
    // again.
    const beforeCursor = this.before + text;
    this.characters = graphemes(beforeCursor + after);
    this.cursor = Math.min(graphemes(beforeCursor).length, this.characters.length);
    return REDRAW;
  }

  private move(to: number): EditorAction {
    const next = Math.max(0, Math.min(to, this.characters.length));
    if (next === this.cursor) return NONE;
    this.cursor = next;
    return REDRAW;
  }

  private remove(from: number, to: number): EditorAction {
    if (from < 0 || to > this.characters.length || from >= to) return NONE;
    this.characters.splice(from, to - from);
    this.cursor = from;
    return REDRAW;
  }

  /** Removes a range and saves it for Ctrl-Y. */
  private cut(from: number, to: number): EditorAction {
    if (from >= to) return NONE;
    this.cutText = this.characters.slice(from, to).join("");
    return this.remove(from, to);
  }

  private wordStart(): number {
    let position = this.cursor;
    while (position > 0 && this.characters[position - 1] === " ") position -= 1;
    while (position > 0 && this.characters[position - 1] !== " ") position -= 1;
    return position;
  }

  private wordEnd(): number {
    let position = this.cursor;
    const length = this.characters.length;
    while (position < length && this.characters[position] === " ") position += 1;
    while (position < length && this.characters[position] !== " ") position += 1;
    return position;
  }

  private submit(): EditorAction {
    const line = this.line;
    if (line.trim() !== "" && this.lines.at(-1) !== line) this.lines.push(line);
    if (this.lines.length > (this.options.maxHistory ?? 1_000)) this.lines.shift();
    this.reset();
    return { kind: "submit", line };
  }

  private reset(): void {
    this.characters = [];
    this.cursor = 0;
    this.historyIndex = this.lines.length;
    this.draft = "";
  }

  private recall(historyIndex: number): EditorAction {
    if (historyIndex < 0 || historyIndex > this.lines.length) return NONE;
    if (this.historyIndex === this.lines.length) this.draft = this.line;
    this.historyIndex = historyIndex;
    this.characters = graphemes(
      historyIndex === this.lines.length ? this.draft : this.lines[historyIndex],
    );
    this.cursor = this.characters.length;
    return REDRAW;
  }

  private completeWord(): EditorAction {
    const before = this.before;
    const word = before.slice(before.lastIndexOf(" ") + 1).toLowerCase();
    const words =
      this.options.complete?.(before).filter((candidate) => candidate.startsWith(word)) ?? [];
    if (words.length === 0) return NONE;
    if (words.length === 1) return this.insert(`${words[0].slice(word.length)} `);
    const commonCompletion = commonPrefix(words).slice(word.length);
    return commonCompletion === ""
      ? { kind: "candidates", words: [...words].sort() }
      : this.insert(commonCompletion);
  }
}

function commonPrefix(words: readonly string[]): string {
  return words.reduce((prefix, word) => {
    let length = 0;
    while (length < prefix.length && prefix[length] === word[length]) length += 1;
    return prefix.slice(0, length);
  });
}
