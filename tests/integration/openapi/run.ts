/**
 * This script (`deno task suite openapi`) checks `/openapi.json` with other people's tools, against a
 * server that it starts on this machine. It needs Python 3.15 or later with the `venv` module.
 *
 *     deno task suite openapi                 runs all steps
 *     deno task suite openapi install         only installs the tools, in ~/.cache/trilog-openapi
 *     deno task suite openapi client          runs a producer and a worker from a generated Python client
 *     deno task suite openapi schemathesis    sends generated requests, and checks the responses
 *
 * Further arguments go to schemathesis, for example `--seed 7 --max-time 600` (in seconds).
 */

import { existsSync } from "@std/fs";
import { join } from "@std/path";
import { eventually, type Harness, withHarness } from "../../../tools/harness/harness.ts";
import { findPython } from "../../../tools/harness/programs.ts";

const HERE = import.meta.dirname!;
const TOOLS = ["schemathesis==4.32.5", "openapi-python-client==0.29.1"];
const STEPS = ["install", "client", "schemathesis"];
const CACHE = Deno.env.get("XDG_CACHE_HOME") ?? join(Deno.env.get("HOME") ?? ".", ".cache");
const VENV = join(CACHE, "trilog-openapi");

interface Server {
  readonly url: string;
  readonly token: string;
  /** A temporary directory that contains the server's `openapi.json`. */
  readonly directory: string;
}

/** Runs a program with the output of this script. Throws if it fails. */
async function run([command, ...args]: readonly string[], options: Deno.CommandOptions = {}) {
  const { success } = await new Deno.Command(command, { args, stdin: "null", ...options })
    .spawn().status;
  if (!success) throw new Error(`Cannot finish the check: ${command} has failed`);
}

async function install(): Promise<void> {
  const record = join(VENV, "installed.txt");
  if (existsSync(record) && Deno.readTextFileSync(record) === TOOLS.join("\n")) return;
  const python = findPython("venv");
  if (python === null) throw new Error("Cannot install the tools: install Python 3 first");
  console.log(`Installing ${TOOLS.join(" and ")} in ${VENV}`);
  await run([python, "-m", "venv", VENV]);
  await run([join(VENV, "bin", "pip"), "install", "--quiet", ...TOOLS]);
  Deno.writeTextFileSync(record, TOOLS.join("\n"));
}

/** Starts a server that requires a token, and downloads its description. */
async function startServer(harness: Harness): Promise<Server> {
  const directory = harness.temporaryDirectory();
  const tokenFile = join(directory, "token");
  Deno.writeTextFileSync(tokenFile, await harness.runOk(["token", "create"]), { mode: 0o600 });
  const token = (await harness.runOk(["token", "client", "--token-file", tokenFile])).trim();
  const server = harness.start(
    ...["server", "--json", "--listen", "127.0.0.1:0"],
    ...["--data", join(directory, "data"), "--token-file", tokenFile, "--no-start-closed"],
  );
  const url = `http://${JSON.parse((await server.line("stdout", /address/)).text).address}`;
  const get = async (path: string) => {
    const response = await fetch(url + path, { headers: { authorization: `Bearer ${token}` } });
    return { isOk: response.ok, text: await response.text() };
  };
  await eventually("the server is ready", async () => (await get("/health/ready")).isOk);
  Deno.writeTextFileSync(join(directory, "openapi.json"), (await get("/openapi.json")).text);
  return { url, token, directory };
}

/** Runs an installed tool in the temporary directory, so that it writes nothing into the project. */
function runTool({ url, token, directory }: Server, tool: string, ...args: string[]) {
  const env = {
    PATH: `${join(VENV, "bin")}:${Deno.env.get("PATH")}`,
    PYTHONPATH: directory,
    PYTHONDONTWRITEBYTECODE: "1",
    NO_PROXY: "127.0.0.1",
    SCHEMATHESIS_HOOKS: join(HERE, "hooks.py"),
    TRILOG_URL: url,
    TRILOG_TOKEN: token,
  };
  return run([join(VENV, "bin", tool), ...args], { cwd: directory, env });
}

async function checkClient(server: Server): Promise<void> {
  await runTool(
    server,
    ...["openapi-python-client", "generate", "--path", "openapi.json", "--fail-on-warning"],
    ...["--meta", "none", "--output-path", "trilog_client"],
  );
  for (const script of ["producer.py", "worker.py", "outcome.py"]) {
    await runTool(server, "python", join(HERE, script));
  }
}

function checkWithSchemathesis(server: Server, args: readonly string[]): Promise<void> {
  return runTool(
    server,
    ...["schemathesis", "--config-file", join(HERE, "schemathesis.toml"), "run", "openapi.json"],
    ...["--max-time", "100", "--no-shrink"],
    ...["--url", server.url, "--header", `Authorization: Bearer ${server.token}`, ...args],
  );
}

const only = STEPS.find((step) => step === Deno.args[0]);
const args = Deno.args.slice(only === undefined ? 0 : 1);
try {
  await install();
  if ((only ?? "client") === "client") {
    await withHarness(async (harness) => checkClient(await startServer(harness)));
  }
  if ((only ?? "schemathesis") === "schemathesis") {
    await withHarness(async (harness) => checkWithSchemathesis(await startServer(harness), args));
  }
} catch (thrown) {
  console.error(thrown instanceof Error ? thrown.message : thrown);
  Deno.exit(1);
}
