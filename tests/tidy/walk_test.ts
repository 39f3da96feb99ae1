/**
 * These tests check that the walkthroughs in lib/README.md, of a frame, a message and a job, are
 * short and name existing functions.
 */

import { assert, assertEquals } from "@std/assert";
import { join } from "@std/path";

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

const STAGES = {
  "The path of a frame": ["Port", "Frame", "Multiplexer", "Host", "Raft object", "Segment file"],
  "The life of a produced message": [
    "Client",
    "Proposal",
    "Disk",
    "Follower",
    "Commit",
    "Response",
  ],
  "The life of a job": [
    "Enqueue",
    "Scan",
    "Dispatch",
    "Lease",
    "Run",
    "Retry",
    "Dead letter",
    "Result",
  ],
};

for (const [title, stages] of Object.entries(STAGES)) {
  Deno.test(`"${title}" names at most ${MAX_FUNCTIONS} functions, each declared in its file`, () => {
    const guide = Deno.readTextFileSync(join(LIB, "README.md"));
    const [walk] = guide.split(`\n## ${title}\n`)[1].split("\n## ");
    assertEquals<unknown>(walk.match(/(?<=^\d\. \*\*)[\w ]+/gm), stages);
    const steps = stepsOf(walk.replaceAll("`…/", "`coordinator/jobs/"));
    assert(steps.length >= stages.length && steps.length <= MAX_FUNCTIONS, `${steps.length} steps`);
    assertEquals(
      steps.filter(({ name, file }) => !declares(Deno.readTextFileSync(join(LIB, file)), name)),
      [],
    );
  });
}
