/**
 * A handler kills or freezes the leader of its queue, while the jobs behind it are being committed. No
 * job may start twice, and none may wait for its lease, which outlasts the test.
 */

import { assertEquals } from "@std/assert";
import { join } from "@std/path";
import { Client } from "../../../lib/client/mod.ts";
import { CAN_SUSPEND, eventually, ROOT, skippedIf, sleep } from "../../../tools/harness/harness.ts";
import { findModernPython, PACKAGE, pythonWithTools } from "../../../tools/harness/python_tools.ts";
import { Servers } from "../../../tools/harness/servers.ts";

const WORKER = join(ROOT, "tests/integration/python/signalling_worker");
const COMMANDS = {
  TypeScript: () => [Deno.execPath(), "run", "-A", `${WORKER}.ts`],
  Python: async () => [
    "env",
    `PYTHONPATH=${join(PACKAGE, "src")}`,
    await pythonWithTools(),
    "-B",
    `${WORKER}.py`,
  ],
};
const JOBS_PER_FAULT = 12;

for (const [language, commandOf] of Object.entries(COMMANDS)) {
  skippedIf(!CAN_SUSPEND || (language === "Python" && findModernPython() === null)).test(
    `no job of a worker in ${language} runs twice if its leader is killed or frozen as it starts`,
    async (harness) => {
      const servers = new Servers(harness);
      const bootstrap = servers.addresses.join();
      const start = (at) => servers.start(at + 1, "--id", `s${at}`, "--join", bootstrap);
      const running = [0, 1, 2].map(start);
      const settle = () => harness.runOk(["cluster", "status", "--wait", "--bootstrap", bootstrap]);
      await settle();
      const worker = harness.startCommand("env", "NO_COLOR=1", ...await commandOf(), bootstrap);
      const client = await Client.connect({ bootstrap: servers.addresses });
      harness.defer(() => client.close());
      const queue = client.queue("starts", { leaseMs: 600_000 });
      const expected = [];
      const add = (fault = {}) =>
        queue.add({ number: expected.push(`${expected.length} 1`) - 1, ...fault });
      const allStarted = () =>
        eventually("all jobs", () => worker.lines("stdout").length >= expected.length);
      for (const signal of ["SIGKILL", "SIGSTOP", "SIGKILL"]) {
        await add().then(allStarted).then(settle);
        await add().then(allStarted);
        const { partitions } = await servers.cluster.status();
        const at = Number(partitions.find(({ topic }) => topic === "starts").leader.slice(1));
        const adding = [];
        for (let count = 0; count < JOBS_PER_FAULT; count += 1) {
          adding.push(add(count === 2 ? { signal, pid: running[at].pid } : {}));
          await sleep(2);
        }
        await Promise.all(adding).then(allStarted);
        if (signal === "SIGSTOP") running[at].signal("SIGCONT");
        else running[at] = start(at);
      }
      await eventually("all outcomes", async () => (await queue.list({})).jobs.length === 0);
      assertEquals(worker.lines("stdout").toSorted(), expected.toSorted());
    },
  );
}
