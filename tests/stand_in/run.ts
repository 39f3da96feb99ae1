/**
 * This script (`deno task test:compiled`) builds the stand-in for the compiled form, and runs tests
 * on it. Its arguments are those of `tests/runner/run.ts`. By default it runs the tests of the guarantees.
 */

import { join } from "@std/path";
import { ROOT } from "../../tools/harness/repository.ts";
import { allTestFiles } from "../runner/test_files.ts";
import { buildStandIn } from "./build.ts";

/**
 * To save time, two files are left out. The demo repeats the faults of the other files, and reading
 * the data of earlier releases uses nothing in which the forms differ.
 */
const guarantees = allTestFiles()
  .filter(({ path }) => path.startsWith("tests/promises/") && !/(demo|stored)_test\.ts$/.test(path))
  .map(({ path }) => path);

const tests = Deno.args.length > 0 ? Deno.args : guarantees;
const { code } = await new Deno.Command(Deno.execPath(), {
  args: ["run", "-A", "--no-check", "tests/runner/run.ts", ...tests],
  cwd: ROOT,
  env: { TRILOG_BINARY: await buildStandIn(join(ROOT, "dist", "stand-in")) },
}).spawn().status;
Deno.exit(code);
