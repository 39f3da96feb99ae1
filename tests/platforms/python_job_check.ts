/** This check runs a job with a step in the Python worker. */

import { assertEquals } from "@std/assert";
import { join } from "@std/path";
import { delimiter } from "node:path";
import { ROOT, skippedIf } from "../../tools/harness/harness.ts";
import { QueueCluster } from "../../tools/harness/queue_cluster.ts";
import { findProgram } from "../../tools/harness/programs.ts";
import { stubEnv } from "../support/surroundings.ts";

const python = findProgram("Python with httptools", ["python", "python3"], [
  "-c",
  "import aiohappyeyeballs, httptools",
]);

skippedIf(python === null).test("a worker runs a job with a step", async (harness) => {
  const { bootstrap } = await QueueCluster.oneServer(harness);
  const folder = harness.temporaryDirectory();
  const program = `import trilog

queue = trilog.Client("${bootstrap}").queue("mail", steps=True)

@queue.handler
def send(job):
    return job.step("send", lambda _: f"sent to {job.data}")

if __name__ == "__main__":
    print(queue.add("ann").result())
`;
  Deno.writeTextFileSync(join(folder, "app.py"), program);
  using _path = stubEnv("PYTHONPATH", [folder, join(ROOT, "python", "src")].join(delimiter));
  harness.startCommand(python!, "-m", "trilog", "worker", "app");
  const { code, stdout, stderr } = await harness.runWith(python!, [join(folder, "app.py")]);
  assertEquals([code, stdout.trim()], [0, "sent to ann"], stderr);
});
