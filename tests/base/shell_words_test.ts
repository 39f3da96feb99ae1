/** These tests check the quoting of words for the shells of Windows. */

import { assertEquals } from "@std/assert";
import { shellOfPath, shellWord } from "../../lib/base/text/shell_words.ts";

Deno.test("a word for Windows has single quotes only if its two shells differ", () => {
  const cases = [
    ["C:\\hello\\trilog-m2", "C:\\hello\\trilog-m2"],
    ["C:\\Ann O'Lee\\a (1)", `"C:\\Ann O'Lee\\a (1)"`],
    ["a&b,c", '"a&b,c"'],
    ["$a's", "'$a''s'"],
    ["%TEMP%", "'%TEMP%'"],
    ["a b\\", "'a b\\'"],
    ["a\n$", '"a$([char]10)$([char]36)"'],
  ];
  for (const [text, word] of cases) assertEquals(shellWord(text, "windows"), word);
});

Deno.test("an absolute path reveals the shell of its machine", () => {
  const paths = ["C:\\a", "\\\\host\\a", "/a\\b", undefined];
  assertEquals(paths.map(shellOfPath), ["windows", "windows", "posix", "posix"]);
});
