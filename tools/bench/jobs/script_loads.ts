/** This module has the loads of scripts and web applications: short commands, and Python's adds. */

import { join } from "@std/path";
import { startServer } from "../../harness/one_server.ts";
import { pythonWithTools } from "../../harness/python_tools.ts";
import { freeAddress, type Harness, nowMs } from "../../harness/harness.ts";
import { outputOf } from "../../harness/programs.ts";
import type { Build } from "../checkouts.ts";
import { NO_HISTORY, sequentialAdds } from "../python/adds.ts";
import { workerRound } from "../python/celery.ts";
import type { Round } from "./build_loads.ts";

/** One shell repeats a command, so that starting a program from this large process counts little. */
const REPETITIONS = 4;

async function startNode(harness: Harness, command: "atm" | "kv"): Promise<string> {
  const [address, data] = [freeAddress(), harness.temporaryDirectory()];
  const place = ["--id", "a", "--listen", address, "--peers", `a=${address}`, "--data", data];
  const flags = command === "atm" ? ["--serve"] : [];
  await harness.start(command, ...place, ...flags).line("stderr", /became leader/);
  return address;
}

/** Returns the milliseconds of `--version`, `atm`, `kv` and `produce`, from start to exit. */
export async function shortCommands(harness: Harness): Promise<Round> {
  const [atm, kv, queue] = await Promise.all([
    startNode(harness, "atm"),
    startNode(harness, "kv"),
    startServer(harness),
  ]);
  await harness.runOk(["topic", "create", "lines", "--bootstrap", queue]);
  // The runtime's caches grow with every build that has used them, which slows its start.
  const env = { XDG_CACHE_HOME: harness.temporaryDirectory() };
  const commands = [
    '"$0" --version',
    `"$0" atm --connect ${atm} -- deposit ann 1`,
    `"$0" kv --connect ${kv} -- set colour red`,
    `echo line | "$0" produce lines --bootstrap ${queue}`,
  ];
  return async () => {
    const times: number[] = [];
    for (const command of commands) {
      const startMs = nowMs();
      await outputOf(["sh", "-ec", `${command}\n`.repeat(REPETITIONS), harness.binary], { env });
      times.push((nowMs() - startMs) / REPETITIONS);
    }
    return times;
  };
}

/** Returns the rate and the client's time for each of the blocking client, TLS and asyncio. */
export async function pythonAdds(harness: Harness, build: Build, count: number): Promise<Round> {
  const tls = join(harness.temporaryDirectory(), "tls");
  await harness.runOk(["tls", "init", tls, "127.0.0.1"]);
  const [ca, cert, key] = ["ca.pem", "127.0.0.1.pem", "127.0.0.1.key"].map((one) => join(tls, one));
  const [plain, secure, python] = await Promise.all([
    startServer(harness),
    startServer(harness, "--tls-ca", ca, "--tls-cert", cert, "--tls-key", key),
    pythonWithTools(),
  ]);
  const source = `PYTHONPATH=${join(build.folder, "python", "src")}`;
  const withTls = [
    source,
    NO_HISTORY,
    `TRILOG_BOOTSTRAP=${secure}`,
    `TRILOG_TLS_CA=${ca}`,
    python,
  ];
  const withoutTls = [source, NO_HISTORY, `TRILOG_BOOTSTRAP=${plain}`, python];
  const rounds = [
    sequentialAdds(harness, withoutTls, "blocking", count),
    sequentialAdds(harness, withTls, "blocking", count),
    sequentialAdds(harness, withoutTls, "asyncio", count),
  ];
  return async () => {
    const figures: number[] = [];
    for (const round of rounds) figures.push(...await round());
    return figures;
  };
}

export async function pythonWorker(harness: Harness, build: Build, jobs: number): Promise<Round> {
  const round = await workerRound(harness, jobs, join(build.folder, "python"), NO_HISTORY);
  return async () => [await round()];
}
