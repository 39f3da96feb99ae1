/** These tests check the decoding of terminal input into keys. */

import { assertEquals } from "@std/assert";
import { utf8 } from "../../lib/base/encoding/bytes.ts";
import { type Key, KeyDecoder, type KeyName } from "../../lib/terminal/keys.ts";

function press(name: KeyName): Key {
  return { kind: "press", name };
}

function presses(...names: KeyName[]): Key[] {
  return names.map(press);
}

function text(typed: string): Key {
  return { kind: "text", text: typed };
}

/** Merges adjacent text keys, so that results do not depend on how the input was split. */
function joined(keys: readonly Key[]): Key[] {
  const result: Key[] = [];
  for (const key of keys) {
    const last = result.at(-1);
    if (key.kind === "text" && last?.kind === "text") {
      result[result.length - 1] = text(last.text + key.text);
    } else result.push(key);
  }
  return result;
}

const SAMPLES: [string, Key[]][] = [
  ["abc", [text("abc")]],
  ["ä日👍🏽", [text("ä日👍🏽")]],
  ["\x1b[A\x1b[B\x1b[C\x1b[D", presses("up", "down", "right", "left")],
  ["\x1bOA\x1bOH\x1bOF", presses("up", "home", "end")],
  ["\x1b[H\x1b[1~\x1b[F\x1b[4~\x1b[3~", presses("home", "home", "end", "end", "delete")],
  ["\x1b[1;5C\x1bb", presses("word_right", "word_left")],
  ["\x01\x05\x15\x0b", presses("home", "end", "delete_to_start", "delete_to_end")],
  ["\x17\x03\x04\x0c", presses("delete_word_left", "interrupt", "end_of_input", "clear_screen")],
  ["a\tb\x7f\r", [text("a"), press("tab"), text("b"), press("backspace"), press("enter")]],
  ["a\nb\r\nc", [text("a"), press("enter"), text("b"), press("enter"), text("c")]],
  ["\x1b[200~x\ty\r\nz\x1b[31m\x03\x1b[201~!", [text("x y"), press("enter"), text("z[31m!")]],
  // Unknown sequences and control characters do nothing.
  ["a\x1b[15~\x1b[200;300Hb\x00\x1c", [text("ab")]],
];

Deno.test("bytes become keys", () => {
  for (const [input, keys] of SAMPLES) {
    assertEquals(joined(new KeyDecoder().decode(utf8(input))), keys, JSON.stringify(input));
  }
});

Deno.test("keys are the same wherever a chunk is cut in two", () => {
  for (const [input, keys] of SAMPLES) {
    const bytes = utf8(input);
    for (let cut = 1; cut < bytes.length; cut += 1) {
      // A CR at the end of a chunk is decoded as Enter immediately, because the user is waiting.
      if (bytes[cut - 1] === 13 && bytes[cut] === 10 && !input.includes("200~")) continue;
      const decoder = new KeyDecoder();
      const got = [...decoder.decode(bytes.slice(0, cut)), ...decoder.decode(bytes.slice(cut))];
      assertEquals(joined(got), keys, `${JSON.stringify(input)} cut at ${cut}`);
    }
  }
});

Deno.test("keys are the same byte by byte", () => {
  for (const [input, keys] of SAMPLES) {
    if (input.includes("b\r\nc")) continue;
    const decoder = new KeyDecoder();
    const got: Key[] = [];
    for (const byte of utf8(input)) got.push(...decoder.decode(new Uint8Array([byte])));
    assertEquals(joined(got), keys, JSON.stringify(input));
  }
});

Deno.test("an unterminated escape sequence is discarded, and typing continues", () => {
  const decoder = new KeyDecoder();
  decoder.decode(utf8(`\x1b[${"1;".repeat(100)}`));
  const keys = decoder.decode(utf8("ab\r"));
  assertEquals(keys.at(-1), press("enter"));
});
