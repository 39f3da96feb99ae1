/** This module runs the tests of `trilog.django` and `trilog.outbox`, which need PostgreSQL. */

import { assert } from "@std/assert";
import { dirname } from "@std/path";
import { outboxSchema } from "../../../lib/client/mod.ts";
import { freePort, type Harness } from "../../../tools/harness/harness.ts";
import { execute, findProgram } from "../../../tools/harness/programs.ts";
import { runSelectedTest, SELECTED_TEST } from "./selection.ts";
import { installedWheel, PACKAGE } from "../../../tools/harness/python_tools.ts";

/** The files of one session share a server. */
const SESSIONS = [["test_django.py"], ["test_outbox.py", "test_django_command.py"]];

/** Runs the files of python/tests/frameworks side by side, and returns pytest's summaries. */
export async function testFrameworks(harness: Harness, python: string): Promise<string> {
  const shared = {
    PYTHONPATH: await installedWheel(),
    TRILOG_BINARY: harness.binary,
    POSTGRES_PROGRAMS: dirname(Deno.realPathSync(findProgram("PostgreSQL", ["initdb"])!)),
    TYPESCRIPT_SCHEMAS: JSON.stringify({
      postgres: outboxSchema("postgres"),
      sqlite: outboxSchema("sqlite"),
    }),
  };
  if (SELECTED_TEST !== undefined) {
    await runSelectedTest(harness, python, { ...shared, POSTGRES_PORT: String(freePort()) });
    return `${SELECTED_TEST} has passed`;
  }
  const results = await Promise.all(SESSIONS.map((files) => {
    const flags = ["-q", "-o", "pythonpath=tests", "--basetemp", harness.temporaryPath("pytest")];
    const env = { ...shared, POSTGRES_PORT: String(freePort()) };
    const paths = files.map((file) => `tests/frameworks/${file}`);
    const words = [python, "-m", "pytest", ...flags, ...paths];
    return execute(words, { cwd: PACKAGE, env });
  }));
  const printed = results.map((result) => result.printed).join("");
  assert(results.every(({ success }) => success), printed);
  return printed;
}
