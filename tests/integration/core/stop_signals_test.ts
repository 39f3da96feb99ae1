/** These tests signal a worker together with the programs of its jobs, as Ctrl-C does. */

import { assertEquals } from "@std/assert";
import { join } from "@std/path";
import { spawn } from "node:child_process";
import { once } from "node:events";
import process from "node:process";
import { startServer } from "../../../lib/client/testing/mod.ts";
import { eventually, skippedIf } from "../../../tools/harness/harness.ts";
import { builtPackage } from "../../../tools/harness/npm_project.ts";
import { findProgram } from "../../../tools/harness/programs.ts";

const node = findProgram("node");

/** The error of its program names no signal. With `own`, the application listens and stops the worker. */
const WORKER = `
import { spawn } from "node:child_process";
import process from "node:process";
import { Client } from "trilog";
const [address, name, listener] = process.argv.slice(2);
const client = await Client.connect({ bootstrap: [address] }, 60_000);
const convert = () => new Promise((_, reject) =>
  spawn("sleep", ["600"]).on("spawn", () => console.log("started"))
    .on("close", () => reject(new Error("the converter has failed"))));
const worker = client.queue(name, { retries: 0 }).process(
  (job) => job.data === "step" ? job.step("convert", convert).catch(() => "refunded") : convert(),
  { concurrency: 2, stopOnSignal: listener !== "own" },
);
if (listener === "own") process.once("SIGINT", () => void [worker.stop(), client.close()]);
`;

skippedIf(!node).test("Ctrl-C costs the jobs of a worker no attempt", async (harness) => {
  const project = harness.temporaryDirectory();
  Deno.mkdirSync(join(project, "node_modules"));
  const library = join(await builtPackage(harness), "package");
  Deno.symlinkSync(library, join(project, "node_modules/trilog"));
  Deno.writeTextFileSync(join(project, "package.json"), '{"dependencies":{"trilog":"*"}}');
  Deno.writeTextFileSync(join(project, "worker.mjs"), WORKER);
  await using server = await startServer({ command: harness.binary });
  const runtimes = { node: [node!], deno: [Deno.execPath(), "run", "-A", "--no-check"] };
  for (const [runtime, [command, ...flags]] of Object.entries(runtimes)) {
    for (const listener of ["library", "own"]) {
      const queue = server.client.queue(`${runtime}-${listener}`, { retries: 0 });
      const jobs = await queue.addMany([{ data: "handler" }, { data: "step" }]);
      const child = spawn(command, [...flags, "worker.mjs", server.address, queue.name, listener], {
        cwd: project,
        detached: true,
        stdio: ["ignore", "pipe", "inherit"],
      });
      let [output, signal] = ["", "SIGKILL"];
      child.stdout.on("data", (text) => output += text);
      try {
        await eventually("both programs", () => output === "started\nstarted\n");
        signal = "SIGINT";
      } finally {
        process.kill(-child.pid, signal);
        await once(child, "close");
      }
      await server.work(queue, (job) => job.attempt);
      const attempts = await Promise.all(jobs.map((job) => job.result().catch(String)));
      assertEquals([queue.name, attempts], [queue.name, [1, 1]]);
    }
  }
});
