/** These tests check the GitHub workflows without running them. */

import { assertEquals, assertGreater } from "@std/assert";
import { join } from "@std/path";
import { execute, findProgram, outputOf } from "../../../tools/harness/programs.ts";
import { PARTS } from "../../ci/parts.ts";
import { temporaryDirectory } from "../../support/surroundings.ts";

const ROOT = join(import.meta.dirname!, "../../..");
const WORKFLOWS = ".github/workflows";
const actionlint = findProgram("actionlint");

const readWorkflow = (name: string) => Deno.readTextFileSync(join(ROOT, WORKFLOWS, name));
const partsOf = (name: string) =>
  /part:\n((?: +- .*\n)+)/.exec(readWorkflow(name))![1].split(/\s+/);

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
  const parts = partsOf("nightly.yml");
  const list = await outputOf([Deno.execPath(), "task", "nightly", "--list"], { cwd: ROOT });
  const isRun = (step: string) => parts.some((part) => `${step}/`.startsWith(`${part}/`));
  assertEquals(list.match(/^\S+/gm)!.filter((step) => !isRun(step)), []);
});

Deno.test("the test workflow runs every part of CI", () => {
  assertEquals(partsOf("test.yml").filter((word) => /\w/.test(word)), [
    "basics",
    ...PARTS.map(({ name }) => name),
  ]);
});

Deno.test("the site is published if Pages is on, and only an unexpected error fails", async () => {
  const [, script] = /run: \|\n((?: {10}.*\n)+)/.exec(readWorkflow("site.yml"))!;
  const outcomeWith = async (gh: string) => {
    const path = join(temporaryDirectory(), "output");
    Deno.writeTextFileSync(path, "");
    const env = { GITHUB_OUTPUT: path };
    const { code } = await execute(["bash", "-ec", `gh() { ${gh}; }\n${script}`], { env });
    return [code, Deno.readTextFileSync(path)];
  };
  assertEquals(await outcomeWith("echo workflow"), [0, "publishes=true\n"]);
  assertEquals(await outcomeWith("echo legacy"), [0, ""]);
  assertEquals(await outcomeWith("echo 'gh: Not Found (HTTP 404)' >&2; return 1"), [0, ""]);
  assertEquals(await outcomeWith("echo 'gh: Bad Gateway (HTTP 502)' >&2; return 1"), [1, ""]);
});
