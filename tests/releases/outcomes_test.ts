/** What scripts could rely on in a release is still so: the keys of `--json`, and exit statuses. */

import { assertEquals } from "@std/assert";
import { join } from "@std/path";
import { freePort, withHarness } from "../e2e/harness.ts";
import {
  buildPresent,
  buildReleased,
  hasSources,
  RELEASED,
  RELEASES,
  temporaryDirectory,
} from "./builds.ts";
import { OF_OWN_PROCESSES } from "./operating.ts";
import { missingOf, outcomesOf, processes } from "./outcomes.ts";
import { Program } from "./program.ts";
import { commandsOf, namesOf } from "./surface.ts";

const commands = namesOf(await commandsOf(join(import.meta.dirname!, "..", "..")));
const runner = await Program.load();

Deno.test("commands print the keys and end with the statuses that they had in releases", async () => {
  const build = await buildPresent(temporaryDirectory(), "present");
  await withHarness(async (harness) => {
    const folder = harness.temporaryDirectory();
    const surroundings = { runner, processes: processes(harness), commands, folder, freePort };
    const present = new Set(await outcomesOf(surroundings));
    assertEquals(RELEASES.flatMap((release) => missingOf(release, present)), []);
  }, build);
});

Deno.test(
  `all of that is so beside servers of ${RELEASED}, too`,
  { ignore: !hasSources(RELEASED) },
  async () => {
    const old = await buildReleased(temporaryDirectory(), RELEASED);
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
      const missing = missingOf("a208c72", present).filter((line) => !OF_OWN_PROCESSES.test(line));
      assertEquals(missing, []);
    }, old);
  },
);
