/** These tests need Node.js, whose asynchronous contexts and stack traces differ from Deno's. */

import { assertEquals } from "@std/assert";
import { skippedIf } from "../../../tools/harness/harness.ts";
import { clientArchive, runOk } from "../../../tools/harness/npm_project.ts";
import { startServer } from "../../../tools/harness/one_server.ts";
import { findProgram } from "../../../tools/harness/programs.ts";
import { addProgram, projectWith } from "../bridges/project.ts";

const [npm, node] = ["npm", "node"].map((name) => findProgram(name));

skippedIf(!npm || !node).test(
  "in Node.js, a store that a handler enters reaches no later message or job",
  async (harness) => {
    const project = await projectWith(harness, npm!, "module", await clientArchive(harness));
    addProgram(project, "context_program.js");
    const words = [node!, "context_program.js", await startServer(harness)];
    for (const kind of ["each", "onAssigned", "queue", "workflow", "onDead"]) {
      await Promise.all(["early", "late"].map(async (moment) => {
        const seen = JSON.parse(await runOk(harness, project, ...words, kind, moment));
        const expected = Array(kind === "onAssigned" ? 5 : 4).fill(null);
        assertEquals([kind, moment, seen], [kind, moment, expected]);
      }));
    }
  },
);

skippedIf(!npm || !node).test(
  "in Node.js, a handler or a step that awaits its worker's stop finishes its job",
  async (harness) => {
    const project = await projectWith(harness, npm!, "module", await clientArchive(harness));
    addProgram(project, "stop_program.js");
    const printed = await runOk(
      harness,
      project,
      node!,
      "stop_program.js",
      await startServer(harness),
    );
    assertEquals(JSON.parse(printed), ["done", "done", "done"]);
  },
);
