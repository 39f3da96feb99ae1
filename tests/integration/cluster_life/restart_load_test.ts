/**
 * This test restarts and kills servers under a TypeScript worker. With `TRILOG_FULL_SWEEPS=1` it
 * does each 20 times.
 */

import { join } from "@std/path";
import { sweepSize } from "../../runner/sweeps.ts";
import { processes, ROOT } from "../../../tools/harness/harness.ts";
import { checkRestartsUnderLoad } from "./restart_load.ts";

const PROGRAM = join(import.meta.dirname!, "restart_load_program.ts");

processes.test("restarts and kills of servers leave no dead job of a TypeScript worker", (harness) =>
  checkRestartsUnderLoad(harness, sweepSize({ sample: 1, full: 20 }), (_, plan) => {
    const flags = ["-A", "--no-check", "--config", join(ROOT, "deno.json")];
    return harness.startCommand(Deno.execPath(), "run", ...flags, PROGRAM, JSON.stringify(plan));
  }));
