/**
 * This script (`deno task suite python-install`) installs the Python package as docs/jobs/python.md says,
 * from a wheel and from the git URL of this repository's last commit. Each goes into a new
 * environment without Pydantic, which then runs a job. It also installs what docs/example/README.md needs.
 */

import { assertEquals } from "@std/assert";
import { join } from "@std/path";
import { ROOT, withHarness } from "../../e2e/harness.ts";
import { outputOf } from "../../support/programs.ts";
import { startServer } from "../bridges/project.ts";
import { findModernPython, PACKAGE } from "./tools.ts";

const PROGRAM = `
import asyncio, importlib.util, trilog
assert importlib.util.find_spec("pydantic") is None
queue = trilog.AsyncClient().queue("doubles")
queue.handler(lambda job: 2 * job.data)
async def main():
    working = asyncio.create_task(trilog.Worker(queue).run_async())
    print(await (await queue.add(21)).result())
asyncio.run(main())
`;

await withHarness(async (harness) => {
  const cwd = harness.temporaryDirectory();
  const options = { cwd, env: { TRILOG_BOOTSTRAP: await startServer(harness) } };
  for (const source of ["wheel", "git"]) {
    const python = join(cwd, source, "bin", "python3");
    const pip = (...words: string[]) => outputOf([python, "-m", "pip", ...words], options);
    await outputOf([findModernPython() ?? "python3", "-m", "venv", source], options);
    if (source === "wheel") {
      await pip("wheel", "--no-deps", "--wheel-dir", "wheels", PACKAGE);
      const [wheel] = Deno.readDirSync(join(cwd, "wheels"));
      await pip("install", join("wheels", wheel.name));
    } else await pip("install", `git+file://${ROOT}#subdirectory=python`);
    assertEquals(await outputOf([python, "-c", PROGRAM], options), "42\n");
    console.log(`${source}: installed, and has run a job`);
  }
  const python = join(cwd, "git", "bin", "python3");
  const packages = [`${PACKAGE}[opentelemetry]`, "opentelemetry-sdk"];
  await outputOf([python, "-m", "pip", "install", ...packages], options);
  await outputOf([python, "-B", join(ROOT, "docs", "example", "reporter.py")], options);
  console.log("example: installed, and has loaded its worker");
});
