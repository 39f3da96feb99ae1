/** This test checks Python's Django backend, with the backport of the Tasks API, and its relay. */

import { skippedIf } from "../../../tools/harness/harness.ts";
import { findPostgres } from "../bridges/postgres.ts";
import { testFrameworks } from "./frameworks.ts";
import { findModernPython, pythonWithFrameworks } from "../../../tools/harness/python_tools.ts";

skippedIf(!findModernPython() || !findPostgres()).test(
  "Django's backend and Python's relay pass pytest against PostgreSQL",
  async (harness) => {
    await testFrameworks(harness, await pythonWithFrameworks());
  },
);
