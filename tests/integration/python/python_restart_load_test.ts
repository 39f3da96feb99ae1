/**
 * This test restarts and kills servers under a Python worker. With `TRILOG_FULL_SWEEPS=1` it does
 * each 20 times.
 */

import { join } from "@std/path";
import { skippedIf } from "../../../tools/harness/harness.ts";
import { checkRestartsUnderLoad } from "../cluster_life/restart_load.ts";
import { sweepSize } from "../../runner/sweeps.ts";
import { findModernPython, PACKAGE, pythonWithTools } from "../../../tools/harness/python_tools.ts";

const PROGRAM = join(PACKAGE, "tests", "restart_load_program.py");

skippedIf(findModernPython() === null).test(
  "restarts and kills of servers leave no dead job of a Python worker",
  (harness) =>
    checkRestartsUnderLoad(harness, sweepSize({ sample: 1, full: 20 }), async (_, plan) => {
      const python = ["env", `PYTHONPATH=${join(PACKAGE, "src")}`, await pythonWithTools()];
      return harness.startCommand(...python, PROGRAM, JSON.stringify(plan));
    }),
);
