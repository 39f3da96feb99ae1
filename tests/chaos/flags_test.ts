/**
 * This test runs `trilog chaos` from the sources, so every kind of fault is available. It takes
 * that command's flags after `--`, as docs/chaos.md shows.
 */

import { assertEquals } from "@std/assert";
import { join } from "@std/path";
import { portBlock } from "../../tools/harness/harness.ts";

const MAIN = join(import.meta.dirname!, "../../main.ts");
const DEFAULT_FLAGS = ["--chaos", "kill", "--duration", "2s", "--seed", "1"];

Deno.test("the guarantees hold under the faults that the flags select", async () => {
  const flags = Deno.args.length > 0 ? Deno.args : DEFAULT_FLAGS;
  const unlessGiven = (flag: string, value: () => string) =>
    flags.some((word) => word.split("=")[0] === flag) ? [] : [flag, value()];
  const directory = Deno.makeTempDirSync({ prefix: "trilog-report-" });
  const { code } = await new Deno.Command(Deno.execPath(), {
    args: [
      ...["run", "--quiet", "-A", "--no-check", MAIN, "chaos", ...flags],
      ...unlessGiven("--base-port", () => String(portBlock())),
      ...unlessGiven("--html", () => join(directory, "run.html")),
    ],
    stdin: "null",
  }).spawn().status;
  // The report is kept unless the guarantees held, or if somebody asked for this run with flags.
  const keepsReport = code === 1 || code === 3 || (code === 0 && Deno.args.length > 0);
  if (!keepsReport) Deno.removeSync(directory, { recursive: true });
  assertEquals(code, 0, "trilog chaos has printed the reason above");
});
