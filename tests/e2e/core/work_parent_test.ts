/** These tests check `trilog work` as the parent of real processes, on a throw-away server. */

import { assert, assertEquals } from "@std/assert";
import { findProgram } from "../../../tools/harness/programs.ts";
import { eventually, type Harness, onLinux, skippedIf } from "../../../tools/harness/harness.ts";
import { isAlive } from "../../../tools/harness/process_table.ts";

const unshare = findProgram("unshare (as root)", ["unshare"], ["-m", "-p", "-f", "true"]);

/** Starts a server on any port, and returns a function that prepares a topic with one job. */
async function startServer(harness: Harness) {
  const data = harness.temporaryDirectory();
  const server = harness.start("server", "--json", "--listen", "127.0.0.1:0", "--data", data);
  const { address } = JSON.parse((await server.line("stdout", /./)).text);
  const bootstrap = ["--bootstrap", address];
  return async (topic: string, value = "one"): Promise<string[]> => {
    await eventually("a topic", () => harness.runOk(["topic", "create", topic, ...bootstrap]));
    await harness.runOk(["produce", topic, ...bootstrap], `${value}\n`);
    return ["work", topic, "--group", topic, ...bootstrap];
  };
}

onLinux.test("a worker that is forced to exit ends its commands and their children", async (harness) => {
  const withJob = await startServer(harness);
  const script = "trap '' INT TERM; read -r job; sleep 600 & echo $$ $!; wait";
  for (const signal of ["SIGTERM", "SIGKILL"] as const) {
    const worker = harness.start(...await withJob(signal), "--", "sh", "-c", script);
    const pids = (await worker.line("stdout", /^\d+ \d+$/)).text.split(" ");
    assert(pids.every(isAlive));
    await eventually("the worker to exit", () => {
      worker.signal(signal);
      return worker.exited;
    });
    await eventually("its commands to end", () => !pids.some(isAlive));
  }
});

onLinux.test("a command that is killed takes its children in other process groups along", async (harness) => {
  const withJob = await startServer(harness);
  const script = "read -r job; timeout 600 sh -c 'echo $$; exec sleep 600'; exit 1";
  const work = await withJob("slow");
  const worker = harness.start(...work, "--lease", "3s", "--", "sh", "-c", script);
  const pid = (await worker.line("stdout", /^\d+$/)).text;
  assert(isAlive(pid));
  await harness.runOk(["job", "cancel", "slow", "slow/0/0", ...work.slice(-2)]);
  await eventually("the child to end", () => !isAlive(pid));
  assert(!worker.exited);
});

onLinux.test("a job is judged by its command's exit, whatever happens to the pipes", async (harness) => {
  const withJob = await startServer(harness);
  const once = ["--max", "1", "--json", "--", "sh", "-c"];
  const done = { done: 1, failed: 0, "put back": 0, "given up": 0 };
  // The background process holds the unread input and standard error for longer than the test runs.
  const holds = "exec 3<&0; sleep 600 <&3 >/dev/null & echo $! >&2";
  const held = await harness.run([...await withJob("held", "x".repeat(500_000)), ...once, holds]);
  Deno.kill(Number(held.stderr), "SIGKILL");
  assertEquals(JSON.parse(held.stdout), done);
  // The worker's own standard error is a device that refuses every write.
  const words = [harness.binary, ...await withJob("full"), ...once, "seq 100000 >&2"];
  const full = await harness.runWith("sh", ["-c", 'exec "$@" 2>/dev/full', "sh", ...words]);
  assertEquals(JSON.parse(full.stdout), done);
});

onLinux.test("a command gets the user's environment, without the variables of trilog's runtime", async (harness) => {
  const withJob = await startServer(harness);
  const cache = `XDG_CACHE_HOME=${harness.temporaryDirectory()}`;
  const user = [cache, "PATH=/usr/bin:/bin", "DENO_DIR=/my deno", "DENO_X=", "program=it's $mine"];
  const words = [harness.binary, ...await withJob("t"), "--max", "1", "--", "env"];
  const { stdout } = await harness.runWith("env", ["-i", ...user, ...words]);
  const ofShellOrJob =
    /^(PWD|SHLVL|_|TRILOG_(TOPIC|PARTITION|OFFSET|(LAST_)?ATTEMPT|TIMESTAMP|(IDEMPOTENCY_)?KEY|JOB_ID))=/;
  const variables = stdout.trimEnd().split("\n").filter((line) => !ofShellOrJob.test(line));
  assertEquals(variables.sort(), [...user, "TRILOG_JOB=t/0/0"].sort());
});

skippedIf(unshare === null).test(
  "as process 1, a worker reaps orphans and still sees how its command ended",
  async (harness) => {
    const withJob = await startServer(harness);
    // A zombie would stay in /proc.
    const script = "orphan=$(sleep 0.1 >/dev/null & echo $!); " +
      "while [ -e /proc/$orphan ]; do sleep 0.1; done; exit 9";
    const { stdout } = await harness.runWith(unshare!, [
      ...["-p", "-f", "--mount-proc", "--kill-child", harness.binary, ...await withJob("t")],
      ...["--max", "1", "--reject-status", "9", "--json", "--", "sh", "-c", script],
    ]);
    assertEquals(JSON.parse(stdout), { done: 0, failed: 0, "put back": 0, "given up": 1 });
  },
);
