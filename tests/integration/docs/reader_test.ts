/** These tests check that the runner of the manual notices a page that is wrong. */

import { assertEquals, assertMatch } from "@std/assert";
import { canRun, runScript } from "./run.ts";
import { scriptOf } from "./script.ts";

const ignore = !canRun("");
const block = (language: string, ...lines: string[]) =>
  ["```" + language, ...lines, "```\n"].join("\n");
const run = (markdown: string) => runScript(scriptOf(markdown), { patienceSeconds: 1 });

Deno.test("a correct page passes", { ignore }, async () => {
  const page = [
    block("sh", "NAME=ann", "for n in 1 2; do", "  echo $n >>numbers", "done"),
    block("console", "$ echo $NAME \\", "  took 12ms", "ann took 1.5s", "$ cat numbers", "1", "2"),
    block("console", "$ seq 5", "1", "...", "5", "$ cat <<E", "a", "E", "a"),
    "<!-- last command: exits with 4 -->",
    block("console", "$ true", "$ (exit 4)"),
    block("console", "$ (exit 3)  # exits with 3", "$ echo Cannot go; false", "Cannot go"),
    "<!-- file: a/b.txt -->\n",
    block("text", "it's"),
    block("console", "$ cat a/b.txt; sleep 99  # in another terminal", "it's"),
    "<!-- run: eventually 'cat $_logs/terminal0 | grep it'\nstop b.txt -->",
    block("sh", "sed -u 's/^/got /'  # --id a1 in a terminal"),
    block("console", "a1> this", "got this"),
    "<!-- run: crash sed -->",
  ];
  assertEquals(await runScript(scriptOf(page.join("\n"))), null);
});

const WRONG_PAGES: readonly (readonly [string, string, RegExp])[] = [
  ["other output", block("console", "$ echo 1", "2"), /^line 2: the output differs/],
  ["more output", block("console", "$ seq 2", "1"), /the output differs/],
  ["a failing command", block("sh", "true", "false | cat", "true"), /^line 3: .* exited with 1/],
  ["a failing hidden step", "<!-- run: false\ntrue -->", /a hidden step failed/],
  ["a failing terminal", `${block("sh", "false # terminal", "sleep 1")}`, /exited with 1/],
  ["a silent terminal", block("console", "$ sleep 99 # terminal", "hi"), /the output differs/],
  ["a server that cannot start", block("sh", "trilog server --nothing"), /did not start/],
  ["a failing program", `<!-- program -->\n${block("ts", "Deno.exit(4);")}`, /exited with 4/],
  ["an early exit", block("sh", "exit 0", "false"), /exited at line 2/],
];

for (const [what, page, report] of WRONG_PAGES) {
  Deno.test(`a page with ${what} fails`, { ignore }, async () => {
    assertMatch(await run(page) ?? "passed", report);
  });
}
