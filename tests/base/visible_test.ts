/** These tests check the escaping of untrusted text. */

import { assertEquals } from "@std/assert";
import { createLogger } from "../../lib/base/logging/logger.ts";
import { printable, visible } from "../../lib/base/text/visible.ts";

Deno.test("attack: escape sequences of others reach the terminal and the log", () => {
  const attack = "a\u001b[2J\u009b31m\r\u202eb\ttab \u00e9\u6f22";
  const shown = "a\\u{1b}[2J\\u{9b}31m\\u{d}\\u{202e}b\\u{9}tab \u00e9\u6f22";
  assertEquals(printable(attack), shown);
  assertEquals(printable("one\ntwo", "\n"), "one\ntwo");
  const lines: string[] = [];
  const write = (line: string) => lines.push(line);
  const logger = createLogger({ level: "info", format: "text", clock: { wallMs: () => 0 }, write });
  logger.info(`it says ${attack}`, { name: "x\u001b[0m" });
  assertEquals(lines, [`1970-01-01T00:00:00.000Z info  it says ${shown} name=x\\u{1b}[0m`]);
});

Deno.test("untrusted text keeps its letters, and invisible characters are shown as code points", () => {
  assertEquals(visible('Zo\u00eb 5\u20ac "\u6f22" \\'), '"Zo\u00eb 5\u20ac \\"\u6f22\\" \\\\"');
  assertEquals(
    visible("a\u00a0b\u200bc\u202e\u001b\ufffd"),
    '"a\\u{a0}b\\u{200b}c\\u{202e}\\u{1b}\\u{fffd}"',
  );
});
