/**
 * These tests check that the walkthrough in lib/README.md, from a client's `send` to its response,
 * is short and names existing functions.
 */

import { assert, assertEquals } from "@std/assert";
import { join } from "@std/path";

const LIB = join(import.meta.dirname!, "../lib");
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

Deno.test(`the walkthrough names at most ${MAX_FUNCTIONS} functions, each declared in its file`, () => {
  const map = Deno.readTextFileSync(join(LIB, "README.md"));
  const [walk] = map.split("\n## The life of a produced message\n")[1].split("\n## ");
  const stages = [...walk.matchAll(/^\d\. \*\*(\w+)/gm)].map(([, stage]) => stage);
  assertEquals(stages, ["Client", "Proposal", "Disk", "Follower", "Commit", "Response"]);
  const steps = stepsOf(walk);
  assert(steps.length >= stages.length && steps.length <= MAX_FUNCTIONS, `${steps.length} steps`);
  assertEquals(
    steps.filter(({ name, file }) => !declares(Deno.readTextFileSync(join(LIB, file)), name)),
    [],
  );
});
