/**
 * This script (`deno task suite python-install`) installs both Python distributions into new
 * environments without Node.js and Deno: from wheels, as docs/jobs/python.md says, and from the git
 * URL of this repository's last commit, as docs/operations/install.md says. It then follows
 * the first of those pages. It also installs what docs/recipes.md needs, and the wheels that a
 * release uploads.
 */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { dirname, join } from "@std/path";
import { buildWheels } from "../../../tools/release.ts";
import { ROOT, withHarness } from "../../../tools/harness/harness.ts";
import { outputOf } from "../../../tools/harness/programs.ts";
import { partsOf, readPage } from "../../../tools/harness/manual_page.ts";
import { runScript } from "../docs/run.ts";
import { scriptOf } from "../docs/script.ts";
import { findModernPython } from "../../../tools/harness/python_tools.ts";

const GUIDE = "docs/jobs/python.md";
const TEST = `
import importlib.util, trilog
queue = trilog.Client().queue("doubles")
queue.handler(lambda job: 2 * job.data)
def test_a_job(trilog_server):
    assert importlib.util.find_spec("pydantic") is None
    trilog_server.work(queue)
    assert queue.add(21).result() == 42
`;

/** Fills a folder with links to the programs on the PATH, except those of JavaScript and trilog. */
function linkOtherPrograms(folder: string): void {
  const names = new Set(["deno", "node", "nodejs", "npm", "npx", "trilog"]);
  for (const directory of [dirname(findModernPython()!), "/usr/bin", "/bin"]) {
    for (const { name } of Deno.readDirSync(directory)) {
      if (!names.has(name)) Deno.symlinkSync(join(directory, name), join(folder, name));
      names.add(name);
    }
  }
}

/** Returns the blocks of a page that are left to this script. */
function commandsOf(page: string): string[] {
  return partsOf(readPage(page))
    .filter((part) =>
      part.kind === "block" && part.annotations["tested by"]?.endsWith("install.ts")
    )
    .map(({ text }) => text);
}

await withHarness(async (harness) => {
  const [programs, wheels, git] = [1, 2, 3].map(() => harness.temporaryDirectory());
  linkOtherPrograms(programs);
  const env = { PATH: programs, REPOSITORY: ROOT, TRILOG_BINARY: "", PYTHONPATH: "" };
  const run = (cwd: string, ...lines: string[]) =>
    outputOf(["bash", "-ec", lines.join("\n")], { cwd, env });

  const fromWheels = commandsOf(GUIDE).at(-1)!;
  await run(wheels, "python3 -m venv .venv", ". .venv/bin/activate", fromWheels);
  Deno.writeTextFileSync(join(wheels, "test_job.py"), TEST);
  const summary = await run(wheels, ".venv/bin/pip install -q pytest", ".venv/bin/pytest -q");
  assertStringIncludes(summary, "1 passed");
  console.log("wheels: installed, and the fixture's server has run a job");

  await run(git, ...commandsOf("docs/operations/install.md"), ...commandsOf(GUIDE).slice(0, -1));
  const activation = `unset PYTHONPATH; PATH='${programs}'; . '${git}/hello/.venv/bin/activate'`;
  assertEquals(await runScript(`${activation}\n${scriptOf(readPage(GUIDE))}`), null);
  console.log(`git: installed, and has followed ${GUIDE}`);

  await run(
    wheels,
    '.venv/bin/pip install -q "$REPOSITORY/python[opentelemetry]" opentelemetry-sdk',
    '.venv/bin/python3 -B "$REPOSITORY/docs/example/reporter.py"',
  );
  console.log("example: installed, and has loaded its worker");

  await buildWheels(join(wheels, "release"));
  const released = await run(
    wheels,
    ".venv/bin/pip uninstall -qy trilog trilog-server",
    ".venv/bin/pip install -q release/trilog_client-*.whl release/trilog_server-*.whl",
    ".venv/bin/pytest -q",
  );
  assertStringIncludes(released, "1 passed");
  console.log("trilog-client: installed, and the fixture's server has run a job");
});
