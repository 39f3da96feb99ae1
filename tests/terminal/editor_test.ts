/** These tests check the line editor. */

import { assertEquals } from "@std/assert";
import { utf8 } from "../../lib/base/encoding/bytes.ts";
import { type EditorAction, type EditorOptions, LineEditor } from "../../lib/terminal/editor.ts";
import { KeyDecoder } from "../../lib/terminal/keys.ts";

/** Sends input to an editor, and returns its actions except for redraws. */
function type(editor: LineEditor, input: string): EditorAction[] {
  return new KeyDecoder().decode(utf8(input)).map((key) => editor.handle(key))
    .filter(({ kind }) => kind !== "redraw" && kind !== "none");
}

/** Returns the line after the input, with `|` at the cursor. */
function lineAfter(input: string, options: EditorOptions = {}): string {
  const editor = new LineEditor(options);
  type(editor, input);
  return `${editor.before}|${editor.line.slice(editor.before.length)}`;
}

const LEFT = "\x1b[D";
const RIGHT = "\x1b[C";
const UP = "\x1b[A";
const DOWN = "\x1b[B";

Deno.test("text goes in at the cursor, and the cursor moves by characters", () => {
  assertEquals(lineAfter("abc"), "abc|");
  assertEquals(lineAfter(`abc${LEFT}${LEFT}X`), "aX|bc");
  assertEquals(lineAfter(`abc\x01X${RIGHT}Y`), "XaY|bc");
  assertEquals(lineAfter(`abc\x01${LEFT}${LEFT}\x05${RIGHT}d`), "abcd|");
  assertEquals(lineAfter(`日👍🏽e\u0301${LEFT}${LEFT}`), "日|👍🏽e\u0301");
  assertEquals(lineAfter(`e\u0301\x7f`), "|");
  assertEquals(lineAfter(`ea${LEFT}\u0301`), "e\u0301|a");
});

Deno.test("characters and words are deleted on both sides", () => {
  assertEquals(lineAfter("abc\x7f"), "ab|");
  assertEquals(lineAfter("\x7f"), "|");
  assertEquals(lineAfter("abc\x01\x1b[3~"), "|bc");
  assertEquals(lineAfter("abc\x01\x04"), "|bc");
  assertEquals(lineAfter("deposit  alice\x17"), "deposit  |");
  assertEquals(lineAfter("deposit  \x17"), "|");
  assertEquals(lineAfter("one two three\x1bb\x1bb\x1bd"), "one | three");
  assertEquals(lineAfter(`one two${LEFT}${LEFT}\x15`), "|wo");
  assertEquals(lineAfter(`one two${LEFT}${LEFT}\x0b`), "one t|");
  assertEquals(lineAfter(`one two${LEFT}${LEFT}\x0b\x01\x19`), "wo|one t");
});

Deno.test("Enter submits the line and begins a new one", () => {
  const editor = new LineEditor();
  assertEquals(type(editor, "a b\rc"), [{ kind: "submit", line: "a b" }]);
  assertEquals(editor.line, "c");
  assertEquals(type(editor, "\x15\r"), [{ kind: "submit", line: "" }]);
});

Deno.test("Ctrl-C discards the line, and Ctrl-D on an empty line ends the input", () => {
  const editor = new LineEditor();
  assertEquals(type(editor, "ab\x03"), [{ kind: "interrupt", empty: false }]);
  assertEquals(editor.line, "");
  assertEquals(type(editor, "\x03"), [{ kind: "interrupt", empty: true }]);
  assertEquals(type(editor, "a\x04"), []);
  assertEquals(type(editor, "\x7f\x04"), [{ kind: "end_of_input" }]);
  assertEquals(type(editor, "\x0c"), [{ kind: "clear_screen" }]);
});

Deno.test("Up and Down walk through history and back to the line being written", () => {
  const history = ["first", "second"];
  assertEquals(lineAfter(`dra${UP}`, { history }), "second|");
  assertEquals(lineAfter(`dra${UP}${UP}${UP}`, { history }), "first|");
  assertEquals(lineAfter(`dra${UP}${UP}${DOWN}`, { history }), "second|");
  assertEquals(lineAfter(`dra${UP}${UP}${DOWN}${DOWN}${DOWN}ft`, { history }), "draft|");
  assertEquals(lineAfter(`${UP}!`, { history }), "second!|");
  assertEquals(lineAfter(UP), "|");
});

Deno.test("history skips blank lines and consecutive duplicates, and stays bounded", () => {
  const editor = new LineEditor({ maxHistory: 2 });
  type(editor, "a\ra\r  \rb\rc\r");
  assertEquals(editor.history, ["b", "c"]);
  type(editor, UP);
  assertEquals(editor.line, "c");
});

Deno.test("Tab completes the common prefix, and then lists the candidates", () => {
  const complete = (before: string) =>
    before.includes(" ") ? ["alice", "alfred", "bob"] : ["balance", "deposit", "withdraw"];
  assertEquals(lineAfter("dep\t", { complete }), "deposit |");
  assertEquals(lineAfter("deposit b\t", { complete }), "deposit bob |");
  assertEquals(lineAfter("deposit a\t", { complete }), "deposit al|");
  assertEquals(lineAfter("x\t", { complete }), "x|");
  const editor = new LineEditor({ complete });
  assertEquals(type(editor, "deposit al\t"), [{ kind: "candidates", words: ["alfred", "alice"] }]);
  assertEquals(lineAfter(`dep 1${LEFT}${LEFT}\t`, { complete }), "deposit | 1");
});

Deno.test("the row shows prompt, line and cursor", () => {
  const editor = new LineEditor();
  type(editor, `abc${LEFT}`);
  assertEquals(editor.render("> ", 80), "\r> abc\x1b[K\r\x1b[4C");
  type(editor, "\x15\x0b");
  assertEquals(editor.render("", 80), "\r\x1b[K\r");
});

Deno.test("a line wider than the terminal scrolls, and the row never wraps", () => {
  const editor = new LineEditor();
  type(editor, "0123456789");
  assertEquals(editor.render("> ", 8), "\r> 56789\x1b[K\r\x1b[7C");
  type(editor, "\x01");
  assertEquals(editor.render("> ", 8), "\r> 01234\x1b[K\r\x1b[2C");
  type(editor, "\x15\x0b日本語日本語");
  assertEquals(editor.render("> ", 9).startsWith("\r> 日本語\x1b[K"), true);
});
