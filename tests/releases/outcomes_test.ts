/**
 * These tests check that the keys of the `--json` output and the exit statuses of all releases are
 * unchanged.
 */

import { assertEquals } from "@std/assert";
import { join } from "@std/path";
import { temporaryDirectory } from "../support/surroundings.ts";
import { freePort, withHarness } from "../../tools/harness/harness.ts";
import { buildCurrent, buildReleased, hasSources, LEVEL_1_RELEASE, RELEASES } from "./builds.ts";
import { PROCESS_COMMAND_LINE } from "./operating.ts";
import { missingOf, outcomesOf, processes } from "./outcomes.ts";
import { Program } from "./program.ts";
import { namesOf } from "./surface.ts";
import { commandsOf } from "../../tools/harness/checkout_commands.ts";
import { IS_FULL_SWEEP } from "../runner/sweeps.ts";

const commands = namesOf(await commandsOf(join(import.meta.dirname!, "..", "..")));
const runner = await Program.load();

Deno.test("commands print the same keys and exit with the same statuses as in releases", async () => {
  const build = await buildCurrent(temporaryDirectory(), "present");
  await withHarness(async (harness) => {
    const folder = harness.temporaryDirectory();
    const surroundings = { runner, processes: processes(harness), commands, folder, freePort };
    const present = new Set(await outcomesOf(surroundings));
    assertEquals(RELEASES.flatMap((release) => missingOf(release, present)), []);
  }, build);
});

// CI runs the same commands against servers of this build.
if (IS_FULL_SWEEP) {
  Deno.test(
    `commands also keep their keys and statuses against servers of ${LEVEL_1_RELEASE}`,
    { ignore: !hasSources(LEVEL_1_RELEASE) },
    async () => {
      const old = await buildReleased(temporaryDirectory(), LEVEL_1_RELEASE);
      await withHarness(async (harness) => {
        const servers = processes(harness);
        const isServer = ([name]: readonly string[]) =>
          ["manager", "broker", "atm", "kv"].includes(name);
        const mixed = {
          run: runner.run.bind(runner),
          start: (words: readonly string[]) => (isServer(words) ? servers : runner).start(words),
        };
        const folder = harness.temporaryDirectory();
        const present = new Set(await outcomesOf({ runner: mixed, commands, folder, freePort }));
        const missing = missingOf("a208c72", present).filter((line) =>
          !PROCESS_COMMAND_LINE.test(line)
        );
        assertEquals(missing, []);
      }, old);
    },
  );
}
