/**
 * These tests check the Python package with pytest against real servers, and with the scenarios
 * that it shares with the TypeScript library. They use a wheel that is installed outside the
 * checkout.
 */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { existsSync } from "@std/fs";
import { join } from "@std/path";
import { Client } from "../../../lib/client/mod.ts";
import { eventually, freeAddress, ROOT, skippedIf } from "../../../tools/harness/harness.ts";
import { outputOf } from "../../../tools/harness/programs.ts";
import { startServer } from "../../../tools/harness/one_server.ts";
import { outcomeOf, startInterpreter } from "./interpreter.ts";
import { ALL_SCENARIOS, assertOutcome, QUEUES } from "./scenarios.ts";
import { runSelectedTest, SELECTED_TEST } from "./selection.ts";
import {
  findModernPython,
  installedWheel,
  PACKAGE,
  pythonWithTools,
  runTool,
} from "../../../tools/harness/python_tools.ts";

const ignore = findModernPython() === null;

Deno.test("both Python distributions have the version of the project", () => {
  const { version } = JSON.parse(Deno.readTextFileSync(join(ROOT, "deno.json")));
  const [library, server] = [".", "server"].map((folder) =>
    Deno.readTextFileSync(join(PACKAGE, folder, "pyproject.toml"))
  );
  for (const manifest of [library, server]) {
    assertStringIncludes(manifest, `\nversion = "${version}"\n`);
  }
  const { optionalDependencies } = JSON.parse(Deno.readTextFileSync(join(ROOT, "package.json")));
  const runtime = `deno==${optionalDependencies.deno}`;
  assertEquals(server.match(/deno==[\d.]+/g), [runtime, runtime]);
});

skippedIf(ignore).test("the Python package passes pytest against real servers", async (harness) => {
  const packages = await installedWheel();
  assert(existsSync(join(packages, "trilog", "py.typed")));
  // Pytest reads this page, and naming it here makes it an input of this file in CI.
  assert(existsSync(join(ROOT, "docs/reference/metrics.md")));
  const env = {
    PYTHONPATH: packages,
    TRILOG_BINARY: harness.binary,
    TRILOG_TEST_ADDRESSES: [1, 2, 3].map(() => freeAddress()).join(","),
  };
  if (SELECTED_TEST !== undefined) return runSelectedTest(harness, await pythonWithTools(), env);
  // The tests of the command mostly wait for leases and timeouts, so they run beside the others.
  const files = ["command", "pool", "applications"].map((name) => `tests/test_${name}.py`);
  const parts = [...files.map((file) => [file]), files.map((file) => `--ignore=${file}`)];
  const results = await Promise.allSettled(parts.map((part) => {
    const flags = ["-o", "pythonpath=tests", "--basetemp", harness.temporaryPath("pytest")];
    return runTool(["pytest", "-q", ...part, ...flags], env);
  }));
  for (const result of results) if (result.status === "rejected") throw result.reason;
});

skippedIf(ignore).test(
  "both libraries pass the same scenarios, as callers and as workers",
  async (harness) => {
    const [python, packages, address] = await Promise.all([
      pythonWithTools(),
      installedWheel(),
      startServer(harness),
    ]);
    const cwd = harness.temporaryDirectory();
    Deno.copyFileSync(join(PACKAGE, "tests", "scenarios.py"), join(cwd, "scenarios.py"));
    const variables = ["env", `PYTHONPATH=${packages}:${cwd}`, `TRILOG_BOOTSTRAP=${address}`];
    const queues = ["scenarios:blocking", "scenarios:asynchronous"];
    const worker = harness.startCommand(...variables, python, "-m", "trilog", "worker", ...queues);
    const client = await Client.connect({ bootstrap: [address] });
    harness.defer(() => client.close());
    const sent = client.queue("sent");
    await sent.counts();
    const interpreter = startInterpreter(client);
    await interpreter.ready;
    for (const queue of QUEUES.slice(1)) {
      await worker.line(
        "stderr",
        new RegExp(`${queue} is ready`),
      );
    }

    const caller = [...variables, python, "scenarios.py", JSON.stringify(ALL_SCENARIOS)];
    const outcomesOf = {
      TypeScript: await Promise.all(ALL_SCENARIOS.map((scenario) => outcomeOf(client, scenario))),
      Python: JSON.parse(await outputOf(caller, { cwd })),
    };
    for (const [language, outcomes] of Object.entries(outcomesOf)) {
      ALL_SCENARIOS.forEach((one, at) => assertOutcome(one, outcomes[at], `${language} calls`));
    }

    const copies = 2 * QUEUES.length;
    await eventually("all messages", async () => (await sent.counts()).ready >= 2 * copies);
    assertEquals(
      (await sent.list()).jobs.map(({ value }) => new TextDecoder().decode(value!)).toSorted(),
      ['{"from":"a"}', '{"from":"the end"}'].flatMap((text) => new Array(copies).fill(text)),
    );
    await interpreter.stop();
    assertEquals(await worker.terminate(), 0);
  },
);

Deno.test("Python's handlers pass the scenarios without a server too", { ignore }, async () => {
  const scenarios = ALL_SCENARIOS.filter(({ queue }) => queue !== "typescript");
  const words = ["tests/scenarios.py", JSON.stringify(scenarios), "--without-server"];
  const options = { cwd: PACKAGE, env: { PYTHONPATH: await installedWheel() } };
  const outcomes = JSON.parse(await outputOf([await pythonWithTools(), ...words], options));
  scenarios.forEach((one, at) => assertOutcome(one, outcomes[at], "without a server"));
});
