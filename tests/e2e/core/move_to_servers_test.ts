/**
 * This test runs the procedure in docs/operations/managers-and-brokers.md that migrates a cluster
 * from `trilog up` to `trilog server`, with a pause and a repeated step.
 */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { dirname, join } from "@std/path";
import { assertFails, binary, portBlock, processes, ROOT } from "../../../tools/harness/harness.ts";
import { asText, numberedLines } from "../../../tools/harness/queue_cluster.ts";
import { IS_FULL_SWEEP } from "../../runner/sweeps.ts";

/** Returns the shell blocks of the steps, with the test's ports instead of 9001 to 9013. */
function documentedBlocks(basePort: number): string[] {
  const text = Deno.readTextFileSync(join(ROOT, "docs/operations/managers-and-brokers.md"));
  const [, section] = text.split("\n### Steps\n");
  return [...section.matchAll(/```sh\n(.*?)```/gs)].map(([, block]) =>
    block.replaceAll(/:90(\d\d)/g, (_, offset) => `:${basePort + Number(offset)}`)
  );
}

// CI runs the same procedure without the pause, as a page of the manual.
if (IS_FULL_SWEEP) {
  processes.test("the documented move from up to servers keeps messages and committed offsets", async (harness) => {
    const directory = harness.temporaryDirectory();
    const data = join(directory, "trilog-data");
    const base = portBlock();
    const up = harness.start("up", "--data", data, "--base-port", String(base));
    await up.line("stdout", /^ready/, { timeoutMs: 60_000 });
    const before = ["--bootstrap", `127.0.0.1:${base + 1}`];
    const lines = numberedLines(1, 20);
    await harness.runOk(["topic", "create", "t", ...before]);
    await harness.runOk(["produce", "t", ...before], asText(lines));
    await harness.runOk(["consume", "t", "--group", "g", "--max", "8", ...before]);
    const mistake = await harness.run([
      "server",
      "--listen",
      "127.0.0.1:0",
      "--data",
      join(data, "m1"),
    ]);
    assertFails(mistake, 1, "Move to trilog server");

    const [starts, ...steps] = documentedBlocks(base);
    const prelude = `set -e; cd '${directory}'; PATH='${dirname(await binary())}':$PATH\n`;
    for (const line of starts.trim().split("\n")) {
      harness.startCommand("bash", "-c", `${prelude}exec ${line}`);
    }
    // Once a new server leads, it admits the others as learners. The pause lets that happen before
    // the last replacement, as it does for a person who types the commands.
    const pause =
      "for _ in 1 2 3 4 5; do trilog cluster status | grep 's3 .*learner' || sleep 1; done";
    const paced = steps.join("").replace(
      /^.* replace-manager m3 .*$/m,
      (last) => `${pause}\n${last}\n${last}`,
    );
    const move = harness.startCommand("bash", "-c", prelude + paced);
    assertEquals(await move.status(180_000), 0, move.text("stderr"));
    await up.line("stderr", /^m1 was removed from the cluster/);
    assertEquals(await up.terminate(), 0);
    assertEquals(up.text("stderr").match(/start it again.*/), null);
    Deno.removeSync(data, { recursive: true });

    const after = ["--bootstrap", `127.0.0.1:${base + 11}`];
    assertEquals(await harness.runOk(["consume", "t", ...after]), asText(lines));
    const rest = await harness.runOk(["consume", "t", "--group", "g", ...after]);
    assertEquals(rest, asText(lines.slice(8)));
    const status = await harness.runOk(["cluster", "status", "--wait", "--json", ...after]);
    const { managers, brokers } = JSON.parse(status);
    assertEquals([...managers, ...brokers].map(({ id }) => id).join(), "s1,s2,s3,s1,s2,s3");
    assertStringIncludes(status, '"anyServerMayFail":true');
  });
}
