/** These tests check the GitHub workflows without running them. */

import { assertEquals, assertGreater } from "@std/assert";
import { join } from "@std/path";
import { execute, findProgram, outputOf } from "../../support/programs.ts";

const ROOT = join(import.meta.dirname!, "../../..");
const WORKFLOWS = ".github/workflows";
const actionlint = findProgram("actionlint");

Deno.test("actionlint accepts the GitHub workflows", { ignore: actionlint === null }, async () => {
  const files = [...Deno.readDirSync(join(ROOT, WORKFLOWS))].map(({ name }) =>
    join(WORKFLOWS, name)
  );
  assertGreater(files.length, 0);
  const { code, printed } = await execute([actionlint!, ...files], {
    cwd: ROOT,
    timeoutMs: 60_000,
  });
  assertEquals([code, printed], [0, ""]);
});

Deno.test("the nightly workflow runs every step of the nightly task", async () => {
  const workflow = Deno.readTextFileSync(join(ROOT, WORKFLOWS, "nightly.yml"));
  const parts = /part:\n((?: +- .*\n)+)/.exec(workflow)![1].split(/\s+/);
  const list = await outputOf([Deno.execPath(), "task", "nightly", "--list"], { cwd: ROOT });
  const isRun = (step: string) => parts.some((part) => `${step}/`.startsWith(`${part}/`));
  assertEquals(list.match(/^\S+/gm)!.filter((step) => !isRun(step)), []);
});
