/** These checks run the commands that start a user's program, or lock or create files. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { eventually, freeAddress, processes } from "../../tools/harness/harness.ts";
import { QueueCluster } from "../../tools/harness/queue_cluster.ts";
import { isAlive } from "../../tools/harness/process_table.ts";

/** It reads its input, starts a child that would outlive it, and prints the child's id. */
const WITH_CHILD = [
  Deno.execPath(),
  "eval",
  `await Deno.stdin.read(new Uint8Array(9));
  const options = { args: ["eval", "setInterval(() => {}, 1000)"], stdout: "null", stderr: "null" };
  const detached = Deno.build.os === "windows";
  console.log(new Deno.Command(Deno.execPath(), { ...options, detached }).spawn().pid);`,
];

processes.test("work and lock leave no descendant of a command behind", async (harness) => {
  const at = ["--bootstrap", (await QueueCluster.oneServer(harness)).bootstrap];
  await eventually(
    "a topic",
    () => harness.runOk(["topic", "create", "t", "--partitions=1", ...at]),
  );
  await harness.runOk(["produce", "t", ...at], "one\ntwo\n");
  const ends = (pid: number) => eventually("the descendant to end", () => !isAlive(pid));
  const pidIn = async (process, from = 0) => {
    const pid = Number((await process.line("stdout", /^\d+$/, { from })).text);
    assert(isAlive(pid));
    return pid;
  };
  const worker = harness.start(
    "work",
    "t",
    "--group",
    "g",
    "--lease=6s",
    ...at,
    "--",
    ...WITH_CHILD,
  );
  const cancelled = await pidIn(worker);
  await harness.runOk(["job", "cancel", "g", "t/0/0", ...at]);
  await ends(cancelled);
  const holder = harness.start("lock", "l", ...at, "--", ...WITH_CHILD);
  await holder.endInput();
  const pids = [await pidIn(worker, 1), await pidIn(holder)];
  await Promise.all([worker.kill(), holder.kill()]);
  await Promise.all(pids.map(ends));
  const exit = [Deno.execPath(), "eval", "Deno.exit(7)"];
  assertEquals((await harness.run(["lock", "other", ...at, "--", ...exit])).code, 7);
  assertMatch(await harness.runOk(["cluster", "backup", "-", ...at]), /trilog/i);
});

processes.test("an ATM records its operations", async (harness) => {
  const [address, history] = [freeAddress(), harness.temporaryPath("history")];
  const node = ["--id", "a1", "--listen", address, "--peers", `a1=${address}`];
  const files = ["--data", harness.temporaryPath("a1"), "--record", history];
  await harness.runOk(["atm", ...node, ...files], "deposit alice 5\n");
  assertMatch(Deno.readTextFileSync(history), /deposit/);
});
