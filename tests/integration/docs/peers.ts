/**
 * This script (`deno task suite peers`) runs the programs for BullMQ and Celery that the manual shows
 * beside trilog's. It needs `redis-server` on the PATH, which it starts on a free port.
 */

import { assertEquals } from "@std/assert";
import { join } from "@std/path";
import { freeAddress, withHarness } from "../../../tools/harness/harness.ts";
import { runOk, startIn } from "../../../tools/harness/npm_project.ts";
import { findProgram } from "../../../tools/harness/programs.ts";
import { projectWith } from "../bridges/project.ts";
import { environmentWith } from "../../../tools/harness/python_tools.ts";
import { partsOf, readPage } from "../../../tools/harness/manual_page.ts";

const [redis, npm, node] = ["redis-server", "npm", "node"].map((name) => findProgram(name));
if (!redis || !npm || !node) throw new Error("Cannot run the programs: a program is missing");

await withHarness(async (harness) => {
  const [, port] = freeAddress().split(":");
  const flags = ["--bind", "127.0.0.1", "--port", port, "--save", ""];
  await harness.startCommand(redis, ...flags).line("stdout", /Ready to accept/);
  const packages = ["bullmq@6.9.0", "ioredis@6.2.0", "tsx@4.23.16"];
  const project = await projectWith(harness, npm, "module", ...packages);
  const save = (language: string, ...names: string[]) =>
    partsOf(readPage("docs/jobs/switching.md"))
      .filter((part) =>
        part.kind === "block" && "tested by" in part.annotations && part.language === language
      )
      .forEach(({ text }, at) =>
        Deno.writeTextFileSync(join(project, names[at]), text.replaceAll("6379", port))
      );

  save("ts", "welcome.mts");
  const printed = await runOk(harness, project, node, "--import", "tsx", "welcome.mts");
  assertEquals(printed, "sent to ann\n");
  console.log("BullMQ: ok");

  save("python", "tasks.py", "signup.py");
  const python = await environmentWith("trilog-celery", "celery[redis]==5.7.0");
  const words = ["-m", "celery", "-A", "tasks", "worker", "--concurrency", "4"];
  const worker = startIn(harness, project, python, ...words);
  assertEquals(await runOk(harness, project, python, "signup.py"), "sent to ann\n");
  await worker.terminate();
  console.log("Celery: ok");
});
