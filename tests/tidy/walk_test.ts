/**
 * These tests check that the walkthroughs of a frame, a job and a message are short, name existing
 * functions, and link to their files.
 */

import { assert, assertEquals } from "@std/assert";
import { join } from "@std/path";
import { dirname, relative } from "node:path/posix";

const LIB = join(import.meta.dirname!, "../../lib");
const MAX_FUNCTIONS = 25;

/**
 * Returns each `name()` in a text with the next file that the text names, or with "" if none
 * follows.
 */
function stepsOf(text: string): { name: string; file: string }[] {
  return [...text.matchAll(/`(\w+)\(\)`(?=[^]*?`([\w/]+\.ts)`|)/g)]
    .map(([, name, file = ""]) => ({ name, file }));
}

function declares(source: string, name: string): boolean {
  const before = "(export )?(async )?function |  (private )?(async )?";
  return new RegExp(`^(${before})${name}\\((.*\\{)?$`, "m").test(source);
}

Deno.test("the walkthrough check distinguishes a declaration from a call", () => {
  assertEquals(stepsOf("`a()` and `b()` (`x/y.ts`), `c()`"), [
    { name: "a", file: "x/y.ts" },
    { name: "b", file: "x/y.ts" },
    { name: "c", file: "" },
  ]);
  assert(declares("  private async turn(): void {", "turn"));
  assert(!declares("  turn(core);\n    turn(() => {", "turn"));
});

const WALKTHROUGHS = [
  ["README.md", "The path of a frame", [
    "Port",
    "Frame",
    "Multiplexer",
    "Host",
    "Raft object",
    "Segment file",
  ]],
  ["README.md", "The path of a job", [
    "Add",
    "Store",
    "Scan",
    "Dispatch",
    "Lease",
    "Run",
    "Report",
    "Result",
  ]],
  ["broker/DESIGN.md", "The path of a produced message", [
    "Client",
    "Proposal",
    "Disk",
    "Follower",
    "Commit",
    "Response",
  ]],
] as const;

for (const [page, title, stages] of WALKTHROUGHS) {
  Deno.test(`"${title}" names at most ${MAX_FUNCTIONS} functions, each declared in its linked file`, () => {
    const guide = Deno.readTextFileSync(join(LIB, page));
    const [walk] = guide.split(`\n## ${title}\n`)[1].split("\n## ");
    assertEquals<unknown>(walk.match(/(?<=^\d\. \*\*)[\w ]+/gm), stages);
    const steps = stepsOf(walk);
    assert(steps.length >= stages.length && steps.length <= MAX_FUNCTIONS, `${steps.length} steps`);
    assertEquals(
      steps.filter(({ name, file }) => !declares(Deno.readTextFileSync(join(LIB, file)), name)),
      [],
    );
    const linkTo = (file: string) => `[\`${file}\`](${relative(dirname(page), file)})`;
    assertEquals(steps.filter(({ file }) => !walk.includes(linkTo(file))), []);
  });
}
