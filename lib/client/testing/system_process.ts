/** This module runs `trilog server` as a child process, with a temporary data directory. */

import { mkdtempSync, rmSync } from "node:fs";
import { get } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { TrilogError } from "../../base/errors.ts";
import { FilesInUse } from "../../base/platform/files_in_use.ts";
import { blockThread, hasCode } from "../../base/platform/runtime_files.ts";
import { installedCommand, startCommand } from "../../base/platform/system_installed_command.ts";

export interface ServerProcess {
  /** Resolves when the server is ready, and rejects if it ends before that. */
  readonly address: Promise<string>;
  /** Kills the server, and deletes its data. */
  readonly stop: () => Promise<void>;
}

const LOG_CHARACTERS = 2_000;
/** Windows keeps the files of a killed server in use for a moment, and a dying one may create more. */
const IN_USE = ["EPERM", "EBUSY", "ENOTEMPTY", "ENOENT"];
const REMOVAL_WAIT_MS = 5_000;

function removeData(path: string): void {
  const rules = { isInUse: (thrown: unknown) => hasCode(thrown, IN_USE), block: blockThread };
  new FilesInUse().retry(
    rules,
    path,
    () => rmSync(path, { recursive: true, force: true }),
    REMOVAL_WAIT_MS,
  );
}

/** The developer's token and certificates are for another cluster. */
function serverEnvironment(): Record<string, string | undefined> {
  const others = Object.entries(process.env).filter(([name]) => !name.startsWith("TRILOG_"));
  // The server then also ends if this process is killed.
  return { ...Object.fromEntries(others), TRILOG_ENDS_WITH_STDIN: "1" };
}

/** With `--json`, a server prints the error that ends it as JSON. */
function reasonIn(log: string): string {
  const line = log.trim().split("\n").at(-1) || "it has exited without any output";
  try {
    return JSON.parse(line).message ?? line;
  } catch {
    return line;
  }
}

export function spawnServer(given: string | undefined, flags: readonly string[]): ServerProcess {
  const chosen = given ?? (process.env.TRILOG_BINARY || undefined);
  const command = chosen === undefined ? installedCommand() : [chosen];
  const data = mkdtempSync(join(tmpdir(), "trilog-test-"));
  const words = ["server", "--json", "--listen", "127.0.0.1:0", "--data", data, ...flags];
  const { child, isWrapped } = startCommand([...command, ...words], serverEnvironment());
  const kill = () => {
    child.stdin.destroy();
    if (!isWrapped) child.kill("SIGKILL");
  };
  const onExit = () => {
    kill();
    removeData(data);
  };
  process.once("exit", onExit);
  let [output, log] = ["", ""];
  child.stderr.setEncoding("utf8").on("data", (text) => log = (log + text).slice(-LOG_CHARACTERS));
  const ended = new Promise<string>((resolve) => {
    child.once("close", () => resolve(reasonIn(log)));
    child.on("error", ({ message }) => {
      resolve(`${message}. Install trilog, or set TRILOG_BINARY to the path of the command`);
    });
  });
  const address = new Promise<string>((resolve, reject) => {
    child.stdout.setEncoding("utf8").on("data", (text) => {
      const [, address] = /"address":"(.+)"/.exec(output += text) ?? [];
      if (address !== undefined) resolve(address);
    });
    void ended.then((reason) =>
      reject(new TrilogError("unavailable", `Cannot start a test server: ${reason}`))
    );
  });
  const stop = async () => {
    kill();
    await ended;
    process.off("exit", onExit);
    removeData(data);
  };
  return { address, stop };
}

/** Returns the server's metrics. Tests often replace `fetch` with a mock, so this does not use it. */
export function readMetrics(address: string): Promise<string> {
  return new Promise((resolve, reject) => {
    get(`http://${address}/metrics`, { agent: false }, (response) => {
      let text = "";
      response.setEncoding("utf8").on("data", (chunk) => text += chunk);
      response.on("end", () => resolve(text)).on("error", reject);
    }).on("error", reject);
  });
}
