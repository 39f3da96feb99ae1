/** The keys of the `--json` output and the exit statuses of the last release are unchanged. */

import { assert, assertEquals } from "@std/assert";
import { temporaryDirectory } from "../support/surroundings.ts";
import { freePort, withHarness } from "../../tools/harness/harness.ts";
import {
  buildCurrent,
  buildReleased,
  hasSources,
  PREVIOUS_COMMIT,
  PREVIOUS_RELEASE,
} from "./builds.ts";
import { PROCESS_COMMAND_LINE } from "./operating.ts";
import { outcomesOf, processes } from "./outcomes.ts";
import { Program } from "./program.ts";
import { readRecord } from "./records.ts";

/** The upgrade notes list what this build has withdrawn from the release whose level it serves. */
const WITHDRAWN = ["json cluster level: obstacle", "json group set: settings.earlyDelivery"];

const runner = await Program.load();

Deno.test("commands print the same keys and exit with the same statuses as in the last release", async () => {
  const build = await buildCurrent(temporaryDirectory(), "present");
  await withHarness(async (harness) => {
    const folder = harness.temporaryDirectory();
    const surroundings = { runner, processes: processes(harness), folder, freePort };
    const present = new Set(await outcomesOf(surroundings));
    const recorded = readRecord("outcomes");
    assert(recorded.length > 350);
    assertEquals(recorded.filter((line) => !present.has(line)), []);
  }, build);
});

Deno.test("commands also keep their keys and statuses against servers of the previous release", {
  ignore: !hasSources(PREVIOUS_COMMIT),
}, async () => {
  const old = await buildReleased(temporaryDirectory(), PREVIOUS_COMMIT);
  await withHarness(async (harness) => {
    const servers = processes(harness);
    const isServer = ([name]) => ["server", "manager", "broker", "atm", "kv"].includes(name);
    const mixed = {
      run: runner.run.bind(runner),
      start: (words) => (isServer(words) ? servers : runner).start(words),
    };
    const folder = harness.temporaryDirectory();
    const present = new Set(await outcomesOf({ runner: mixed, folder, freePort }));
    const expected = readRecord("outcomes", PREVIOUS_RELEASE)
      .filter((line) => !PROCESS_COMMAND_LINE.test(line));
    assertEquals(expected.filter((line) => !present.has(line)), WITHDRAWN);
  }, old);
});
