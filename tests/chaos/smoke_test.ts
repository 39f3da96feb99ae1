/**
 * These tests run `trilog chaos` as a user would, and check that it detects a build that loses
 * money.
 */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { existsSync } from "@std/fs";
import { join } from "@std/path";
import { isSelfExtracting } from "../../tools/harness/forms.ts";
import { type Harness, portBlock, withHarness } from "../../tools/harness/harness.ts";
import { findProgram } from "../../tools/harness/programs.ts";
import { skipUnlessLinux } from "../../tools/harness/skipping.ts";
import { controlBuild, sourcesCommand } from "./control.ts";

/** The time limit, which is longer than any run in this file. */
const TIMEOUT_MS = 180_000;
/** The runs follow each other and leave no server behind, so they share their ports. */
const BASE_PORT = portBlock();

async function chaos(harness: Harness, ...words: string[]) {
  const directory = harness.temporaryDirectory();
  const page = join(directory, "run.html");
  const common = ["--base-port", String(BASE_PORT), "--html", page];
  const process = harness.start("chaos", ...words, ...common);
  await process.endInput();
  const code = await process.status(TIMEOUT_MS);
  const [stdout, stderr] = [process.text("stdout"), process.text("stderr")];
  console.log(stderr + stdout);
  return { code, stdout, stderr, html: existsSync(page) ? Deno.readTextFileSync(page) : "" };
}

Deno.test("one command injects faults into a bank and shows that the money is conserved", async () => {
  await withHarness(async (harness) => {
    const words = ["--duration", "6s", "--chaos", "kill,one-way,clock", "--seed", "1"];
    const { code, stdout, stderr, html } = await chaos(harness, ...words);
    assertEquals(code, 0);
    assertMatch(stdout, /^KEPT: the money is conserved: [\d,]+ transfers, .*kills?/);
    assertMatch(stdout, /the history is linearizable/);
    // Only a launcher can restrict which programs `trilog chaos` runs.
    const refusal = "clock is skipped: the trilog binary is not permitted to run a compiler";
    assertEquals(stderr.includes(refusal), isSelfExtracting(harness.binary));
    assert(html.includes("The money is conserved"), "the page shows the verdict");
  });
});

Deno.test("the histories of the store's library and HTTP clients are linearizable", async () => {
  await withHarness(async (harness) => {
    const words = ["--workload", "store", "--chaos", "kill,pause,partition", "--duration", "6s"];
    const { code, stdout } = await chaos(harness, ...words, "--seed", "1");
    assertEquals(code, 0);
    assertMatch(stdout, /^KEPT: .*: [\d,]+ library calls, [\d,]+ HTTP requests/);
    assertMatch(stdout, /the history is linearizable/);
  });
});

Deno.test("steps, children and messages keep their guarantees while servers are killed", async () => {
  await withHarness(async (harness) => {
    const words = ["--workload", "steps", "--chaos", "kill", "--duration", "3s", "--seed", "1"];
    const { code, stdout } = await chaos(harness, ...words);
    assertEquals(code, 0);
    assertMatch(stdout, /^KEPT: no stored step ran again, .*: [1-9]\d* orders?, .* kills?/);
    assertMatch(stdout, /through [1-9][\d,]* later calls/);
  });
});

Deno.test("Ctrl-C stops all servers and leaves no files", async () => {
  await withHarness(async (harness) => {
    const [port, directory] = [portBlock(), harness.temporaryDirectory()];
    const words = ["chaos", "--seed", "1", "--base-port", String(port)];
    const process = harness.startCommand("env", `TMPDIR=${directory}`, harness.binary, ...words);
    await process.line("stderr", /^ +\d+\.\d s /, { timeoutMs: TIMEOUT_MS });
    process.signal("SIGINT");
    assertEquals([await process.status(), process.text("stdout")], [130, ""]);
    Deno.listen({ hostname: "127.0.0.1", port }).close();
    assertEquals([...Deno.readDirSync(directory)], []);
  });
});

Deno.test("the cluster survives disk failures and power losses", async () => {
  const directory = Deno.makeTempDirSync({ prefix: "trilog-sources-" });
  try {
    await withHarness(async (harness) => {
      const words = ["--chaos", "power,io-error", "--duration", "5s", "--seed", "1"];
      assertEquals((await chaos(harness, ...words)).code, 0);
    }, sourcesCommand(directory));
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
});

Deno.test("a build that acknowledges without a sync is caught by a power loss", {
  ignore: skipUnlessLinux() || findProgram("cc") === null,
}, async () => {
  const directory = Deno.makeTempDirSync({ prefix: "trilog-control-" });
  try {
    const control = controlBuild(directory, {
      file: "lib/consensus/storage/segment_log.ts",
      find: "    await active.segment.file.sync();",
      put: "    return;",
    });
    await withHarness(async (harness) => {
      const run = async (seed: number) => {
        const words = ["--chaos", "power", "--duration", "1s", "--seed", String(seed)];
        const result = await chaos(harness, ...words);
        const [, kept] = /of the servers, are in (.+)$/m.exec(result.stderr) ?? [];
        if (kept !== undefined) Deno.removeSync(kept, { recursive: true });
        return result;
      };
      let result = await run(1);
      const losses = /(not linearizable|Cannot reconcile the accounts|.* there is no account p\d)/;
      const caught = new RegExp(`^BROKEN: the bank broke: ${losses.source}`);
      // Try several seeds. Nothing is lost if a segment has just been closed, because closing syncs
      // it, and a run on a busy machine may be too slow to be conclusive.
      for (let seed = 2; !caught.test(result.stdout) && seed <= 4; seed += 1) {
        result = await run(seed);
      }
      const { code, stdout, html } = result;
      assertEquals(code, 1);
      assertMatch(stdout, caught);
      assert(html.includes("Broken"));
    }, control);
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
});
