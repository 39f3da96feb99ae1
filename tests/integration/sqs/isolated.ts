/**
 * This script runs one program against new servers, and prints the text of its row. run.ts starts
 * it in a network namespace.
 */

import { withHarness } from "../../../tools/harness/harness.ts";
import { outputOf } from "../../../tools/harness/programs.ts";
import { SqsCluster } from "./cluster.ts";
import { INSTALLED } from "./install.ts";
import { runJobs } from "./jobs.ts";
import { programs } from "./programs.ts";

if (Deno.networkInterfaces().some(({ name }) => name !== "lo")) {
  console.error(
    "Cannot run an SDK: there is a network other than loopback. Use `deno task suite sqs`.",
  );
  Deno.exit(1);
}
// Python would otherwise write its bytecode into the project.
Deno.env.set("PYTHONPYCACHEPREFIX", `${INSTALLED}/bytecode`);
const { run } = programs[Deno.args[0]];
const result = await withHarness(async (harness) => {
  if (!("check" in run)) return await runJobs(harness, await SqsCluster.started(harness, 3), run);
  await SqsCluster.started(harness, 1);
  await outputOf(run.check, { timeoutMs: 180_000 });
  return "works";
});
console.log(result);
Deno.exit(0);
