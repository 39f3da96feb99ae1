/** A server of 0.10.0 supplies no defaults for a queue, so Python's library must send them. */

import { assertEquals } from "@std/assert";
import { join } from "@std/path";
import { freeAddress, withHarness } from "../../../tools/harness/harness.ts";
import { outputOf } from "../../../tools/harness/programs.ts";
import { findModernPython, PACKAGE, pythonWithTools } from "../../../tools/harness/python_tools.ts";
import { buildReleased, hasSources, PREVIOUS_COMMIT } from "../../releases/builds.ts";
import { temporaryDirectory } from "../../support/surroundings.ts";

const PROGRAM = `
import sys, trilog
with trilog.Client(sys.argv[1]) as client:
    for queue in map(client.queue, ["new", "stored"]):
        queue.add(1)
        settings = queue.describe()["settings"]
        print(settings["timeout_seconds"], settings.get("history") is not None)
`;

Deno.test("only a new queue gets a timeout and a history on a server of 0.10.0", {
  ignore: findModernPython() === null || !hasSources(PREVIOUS_COMMIT),
}, async () => {
  await withHarness(async (harness) => {
    const address = freeAddress();
    await harness.start("server", "--listen", address, "--data", harness.temporaryDirectory())
      .line("stderr", /registered/);
    await harness.runOk(["topic", "create", "stored", "--bootstrap", address]);
    await harness.runOk(["group", "set", "stored", "--topic", "stored", "--bootstrap", address]);
    const env = { PYTHONPATH: join(PACKAGE, "src"), PYTHONDONTWRITEBYTECODE: "1" };
    const printed = await outputOf([await pythonWithTools(), "-c", PROGRAM, address], { env });
    assertEquals(printed.trim().split("\n"), ["3600 True", "0 False"]);
  }, await buildReleased(temporaryDirectory(), PREVIOUS_COMMIT));
});
