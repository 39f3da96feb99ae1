/**
 * This script (`deno task suite python-hosts [TEXT]`) runs a Django application with TLS and users
 * under each web server whose command contains the text, and prints a table of the right answers.
 */

import { join } from "@std/path";
import { freePort, withHarness } from "../../../tools/harness/harness.ts";
import {
  environmentWith,
  frameworkRequirements,
  installedWheel,
  PACKAGE,
} from "../../../tools/harness/python_tools.ts";

const HOSTS = ["gevent==26.9.0", "gunicorn==27.0.1", "pyuwsgi==2.0.31", "tornado==6.6.2"];

const shared = frameworkRequirements().split("\n")
  .filter((line) => /^(aiohappyeyeballs|django|httptools|pytest|urllib3|uvicorn)=/.test(line));
const python = await environmentWith("trilog-hosts", [...shared, ...HOSTS].join("\n"));
await withHarness(async (harness) => {
  const paths = [await installedWheel(), join(PACKAGE, "tests")];
  const { code } = await new Deno.Command(python, {
    args: ["-m", "hosts", String(freePort()), ...Deno.args],
    env: { PYTHONPATH: paths.join(":"), TRILOG_BINARY: harness.binary },
  }).spawn().status;
  Deno.exitCode = code;
});
