/**
 * This script (`deno task suite localstack`) runs those of LocalStack's SQS tests that were validated
 * against Amazon, and writes the result into README.md. It needs Linux, git and Python 3.15 or
 * later. The tests and their server run in a network namespace that has only loopback, so that the
 * SDK cannot reach Amazon or a metadata address.
 *
 *     deno task suite localstack           runs all tests (three minutes)
 *     deno task suite localstack FILTER    runs those that pytest's `-k` selects, and writes nothing
 *
 * The suite is kept in ~/.cache/trilog-localstack. LOCALSTACK_REPOSITORY may name a mirror of it.
 */

import { existsSync } from "@std/fs";
import { join } from "@std/path";
import { binary, eventually, type Harness, withHarness } from "../../../tools/harness/harness.ts";
import { findProgram, findPython, outputOf } from "../../../tools/harness/programs.ts";
import { type Outcome, report } from "./report.ts";

const REPOSITORY = Deno.env.get("LOCALSTACK_REPOSITORY") ??
  "https://github.com/localstack/localstack";
const COMMIT = "8b9a79f05846835cf4dff63ab7eefdde9df83783";
const TESTS = "tests/aws/services/sqs";
/** This folder has botocore's model of the Query dialect, which botocore itself has dropped. */
const MODELS = "localstack-core/localstack/aws/data";
const TOOLS = ["boto3==1.45.8", "localstack-snapshot==0.4.0", "pytest==9.2.0"]
  .concat("requests==2.34.2", "xmltodict==1.1.1");

const CACHE = Deno.env.get("XDG_CACHE_HOME") ?? join(Deno.env.get("HOME") ?? ".", ".cache");
const [VENV, SUITE, RECORD] = ["py", "suite", "installed.txt"]
  .map((name) => join(CACHE, "trilog-localstack", name));

/** The flags of `unshare`. */
const ISOLATED = ["-rn", "--pid", "--fork", "--kill-child", "--mount-proc"]
  .concat("sh", "-c", 'ip link set lo up && "$@"; exit $?', "sh");
/** The first argument of this script when it runs inside the namespace. */
const INSIDE = "--inside-namespace";
const ADDRESS = "127.0.0.1:9001";

async function install(): Promise<void> {
  const versions = [COMMIT, ...TOOLS].join("\n");
  if (existsSync(RECORD) && Deno.readTextFileSync(RECORD) === versions) return;
  const python = findPython("venv");
  if (python === null) throw new Error("Cannot install the tests: install Python 3 first");
  console.log(`Installing the tests in ${SUITE}`);
  if (!existsSync(join(VENV, "bin/pip"))) await outputOf([python, "-m", "venv", VENV]);
  await outputOf([join(VENV, "bin/pip"), "install", "--quiet", ...TOOLS]);
  await outputOf(["git", "init", SUITE]);
  await outputOf(["git", "-C", SUITE, "fetch", "--depth=1", REPOSITORY, COMMIT]);
  await outputOf(["git", "-C", SUITE, "checkout", COMMIT, "--", TESTS, MODELS]);
  Deno.writeTextFileSync(RECORD, versions);
}

async function runIsolated(args: readonly string[]): Promise<boolean> {
  const unshare = findProgram("unshare -rn, with ip", ["unshare"], [...ISOLATED, "true"]);
  if (unshare === null) throw new Error("Cannot run the tests: they need a network namespace");
  await install();
  const script = [Deno.execPath(), "run", "-A", "--no-check", import.meta.filename!, INSIDE];
  const { success } = await new Deno.Command(unshare, {
    args: [...ISOLATED, ...script, ...args],
    env: { TRILOG_BINARY: await binary() },
  }).spawn().status;
  return success;
}

async function outcomesOf(harness: Harness, filter: string): Promise<Outcome[]> {
  const directory = harness.temporaryDirectory();
  const outcomes = join(directory, "outcomes.jsonl");
  const data = join(directory, "data");
  const server = harness.start("server", "--json", "--listen", ADDRESS, "--data", data);
  await server.line("stdout", /address/);
  await eventually("the server is ready", async () => {
    const response = await fetch(`http://${ADDRESS}/health/ready`);
    await response.body?.cancel();
    return response.ok;
  });
  const { success } = await new Deno.Command(join(VENV, "bin/python"), {
    args: ["-m", "pytest", "-p", "validated_tests", "-qqs", "--tb=short", "--disable-warnings"]
      .concat(
        "--rootdir=.",
        "-k",
        filter,
        `${TESTS}/test_sqs.py`,
        `${TESTS}/test_sqs_move_task.py`,
      ),
    cwd: SUITE,
    // The user's own AWS settings and proxies must not apply.
    clearEnv: true,
    env: {
      HOME: directory,
      AWS_ENDPOINT_URL_SQS: `http://${ADDRESS}`,
      AWS_DEFAULT_REGION: "us-east-1",
      AWS_ACCESS_KEY_ID: "test",
      AWS_SECRET_ACCESS_KEY: "test",
      AWS_EC2_METADATA_DISABLED: "true",
      AWS_DATA_PATH: join(SUITE, MODELS),
      PYTHONPATH: import.meta.dirname!,
      PYTHONDONTWRITEBYTECODE: "1",
      PYTEST_DISABLE_PLUGIN_AUTOLOAD: "1",
      OUTCOMES: outcomes,
    },
  }).spawn().status;
  if (!success) throw new Error("Cannot run the tests: pytest has failed, or has selected none");
  return Deno.readTextFileSync(outcomes).trim().split("\n").map((line) => JSON.parse(line));
}

async function runInside(filter = ""): Promise<boolean> {
  if (Deno.networkInterfaces().some(({ name }) => name !== "lo")) {
    throw new Error("Cannot run the tests: there is a network other than loopback");
  }
  return await report(await withHarness((harness) => outcomesOf(harness, filter)), filter === "");
}

try {
  const isOk = await (Deno.args[0] === INSIDE ? runInside(Deno.args[1]) : runIsolated(Deno.args));
  Deno.exit(isOk ? 0 : 1);
} catch (thrown) {
  console.error(thrown instanceof Error ? thrown.message : thrown);
  Deno.exit(1);
}
