/**
 * This test runs `trilog chaos --app` on two consumer programs, of which only one is idempotent.
 */

import { assertEquals, assertMatch } from "@std/assert";
import { join } from "@std/path";
import { portBlock, withHarness } from "../../tools/harness/harness.ts";

const TIMEOUT_MS = 240_000;

Deno.test("a program that is killed before it acknowledges repeats its work, unless it records what it has done", async () => {
  await withHarness(async (harness) => {
    const directory = harness.temporaryDirectory();
    const charge = 'read -r order; echo "charged $order"; sleep 0.2';
    // The program is killed before it records the next order.
    const careful =
      `read -r order; sleep 0.2; mkdir "${directory}/$order" 2>/dev/null && echo "charged $order"; exit 0`;
    const results = [];
    for (const [at, script] of [charge, careful].entries()) {
      const file = join(directory, `${at}.sh`);
      Deno.writeTextFileSync(file, script);
      const worker =
        `${harness.binary} work $TRILOG_TOPIC --group $TRILOG_GROUP --lease 2s -- sh ${file}`;
      const words = ["--orders", "20", "--seed", "2", "--base-port", String(portBlock())];
      const process = harness.start("chaos", "--app", worker, ...words);
      const code = await process.status(TIMEOUT_MS);
      console.log(process.text("stderr"));
      results.push([code, process.text("stdout")] as const);
    }
    const [[first, broken], [second, kept]] = results;
    assertEquals([first, second], [1, 0]);
    assertMatch(
      broken,
      /^BROKEN: it charged \d+ of 20 orders more than once;.*\n {2}order \d+ was /,
    );
    assertMatch(
      kept,
      /^KEPT: it charged each of 20 orders once; the program was killed [1-9]\d* times?/,
    );
  });
});
