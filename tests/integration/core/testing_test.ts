/** These tests check the server of `trilog/testing`, from the source and from the npm package. */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { startServer } from "../../../lib/client/testing/mod.ts";
import { eventually, processes, skippedIf } from "../../../tools/harness/harness.ts";
import { builtPackage, runOk } from "../../../tools/harness/npm_project.ts";
import { findProgram } from "../../../tools/harness/programs.ts";
import { failure } from "../../coordinator/jobs/results/scenario.ts";

const DAY_MS = 86_400_000;
const node = findProgram("node");

processes.test("a test server waits for children and messages, and ends delays one at a time", async (harness) => {
  await using server = await startServer({ command: harness.binary });
  const idle = (...queues) => server.idle({ timeoutMs: 120_000, ...queues.length && { queues } });
  await idle();
  const mail = server.client.queue("mail");
  const settings = { steps: true, backoffMs: DAY_MS, longestBackoffMs: DAY_MS };
  const tree = server.client.queue("tree", settings);
  await mail.counts();
  const root = await tree.add(5, { delayMs: DAY_MS });
  const stuck = await tree.add(null);
  await failure(server.idle({ timeoutMs: 0 }), "deadline_exceeded", "1 ready job and no worker");
  await failure(server.idle({ queues: ["trees"] }), "no_such_group", "trees");
  await server.work(tree, async (job) => {
    if (job.data === null) return await job.waitFor("never");
    if (job.data > 0) return (await job.children("next", [tree.child(job.data - 1)]))[0].result + 1;
    await job.sleep("nap", DAY_MS);
    await job.step("fail", () => job.attempt === 1 ? Promise.reject(new Error("once")) : null);
    await job.waitFor("late", { timeoutMs: DAY_MS });
    job.send("mail", {});
    return 0;
  }, { onError() {} });

  const seen = [];
  do {
    await idle(tree);
    const { delayed, suspended, completed } = await tree.counts();
    seen.push([delayed, suspended, completed]);
  } while (await server.endDelays() > 0);
  assertEquals(seen, [[1, 1, 0], [0, 7, 0], [1, 6, 0], [0, 7, 0], [0, 1, 6]]);
  assertEquals([(await root.status()).result, (await stuck.status()).state], [5, "suspended"]);
  assertEquals((await mail.counts()).ready, 1);
});

processes.test("a test server that cannot start says why", async (harness) => {
  const missing = join(harness.temporaryDirectory(), "missing");
  await failure(startServer({ command: missing }), "unavailable", "set TRILOG_BINARY");
  const flags = ["--colour"];
  const reason = "Cannot start a test server: Cannot use --colour";
  await failure(startServer({ command: harness.binary, flags }), "unavailable", reason);
});

const PROGRAM = `
const { Client, PermanentError, TrilogError } = require("trilog");
const { runJob, startServer } = require("trilog/testing");
const { readdirSync } = require("node:fs");
(async () => {
  const queue = Client.unconnected({ bootstrap: ["127.0.0.1:1"], token: "" }).queue("q", { steps: true });
  const [error] = (await runJob(queue, (job) => job.step("", () => 1))).errors;
  const { errors } = await runJob(queue, () => {
    throw new PermanentError(String(error instanceof TrilogError));
  });
  await (await startServer()).stop();
  const left = readdirSync(process.env.TMPDIR);
  const server = await startServer();
  console.log(JSON.stringify([errors.join(), left, server.client instanceof Client, server.address]));
  process.kill(process.pid, "SIGKILL");
})();
`;

skippedIf(!node).test(
  "the package's test server finds its command, ignores the user's login, and ends with its test",
  async (harness) => {
    const [project, temporary] = [harness.temporaryDirectory(), harness.temporaryDirectory()];
    Deno.mkdirSync(join(project, "node_modules/.bin"), { recursive: true });
    Deno.symlinkSync(
      join(await builtPackage(harness), "package"),
      join(project, "node_modules/trilog"),
    );
    Deno.symlinkSync(harness.binary, join(project, "node_modules/.bin/trilog"));
    Deno.writeTextFileSync(join(project, "test.cjs"), PROGRAM);
    const variables = `TMPDIR="$1" TRILOG_BINARY= TRILOG_TOKEN_FILE=missing`;
    const script = `${variables} "$0" test.cjs; test $? = 137`;
    const output = await runOk(harness, project, "sh", "-c", script, node!, temporary);
    assertStringIncludes(output, '["PermanentError: true",[],true,');
    const [hostname, port] = JSON.parse(output)[3].split(":");
    await eventually(
      "the end of the server",
      () =>
        Deno.connect({ hostname, port: Number(port) }).then((socket) => socket.close(), () => true),
    );
  },
);
