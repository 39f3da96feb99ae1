/** These tests check `trilog lock` as the parent of real processes, on one node of `trilog kv`. */

import { assert, assertEquals } from "@std/assert";
import {
  assertFails,
  eventually,
  freeAddress,
  type Harness,
  onLinux,
} from "../../../tools/harness/harness.ts";
import { isAlive } from "../../../tools/harness/process_table.ts";

/** Starts a node, and returns it with a function that builds the arguments of `trilog lock`. */
async function startStore(harness: Harness) {
  const address = freeAddress();
  const place = ["--listen", address, "--data", harness.temporaryDirectory()];
  const node = harness.start("kv", "--id", "n", ...place, "--peers", `n=${address}`);
  await node.line("stderr", /^listening on/);
  const lock = (
    flags: string,
    script: string,
  ) => ["lock", ...flags.split(" "), "--connect", address, "--", "sh", "-c", script];
  return { node, address, lock };
}

onLinux.test("a command gets its token and its input, and the exit status says what happened", async (harness) => {
  const { lock, address } = await startStore(harness);
  const first = harness.start(...lock("a --value one", "echo $TRILOG_LOCK_TOKEN; read s; exit $s"));
  const token = Number((await first.line("stdout", /^\d+$/)).text);
  assertFails(await harness.run(lock("a --wait 0", "exit 0")), 75, '"one" holds it');
  const second = harness.start(...lock("a --hold 10m", "echo $TRILOG_LOCK_TOKEN"));
  await first.write("7\n");
  assertEquals([await first.status(), await second.status()], [7, 0]);
  assert(Number(second.text("stdout")) > token);
  assertFails(await harness.run(lock("a --wait 100ms", "exit 0")), 75, "lock_taken");
  const missing = ["lock", "b", "--hold", "10m", "--connect", address, "--", "./missing"];
  assertFails(await harness.run(missing), 127, "there is no such program");
  assertEquals((await harness.run(lock("b --wait 0", "kill -9 $$"))).code, 137);
  assertFails(await harness.run(lock("b --ttl 10ms", "exit 0")), 2, "at least 1s");
});

onLinux.test("signals reach the command, and its children end with it", async (harness) => {
  const { lock } = await startStore(harness);
  const script =
    "trap 'exit 9' TERM; trap 'echo forwarded' WINCH; sleep 600 & echo $$ $!; wait; wait";
  for (const [signal, status] of [["SIGTERM", 9], ["SIGKILL", 137]] as const) {
    const holder = harness.start(...lock("a --wait 0", script));
    const pids = (await holder.line("stdout", /^\d+ \d+$/)).text.split(" ");
    // The watchdog learns of the command just after its start, and before any signal is forwarded.
    holder.signal("SIGWINCH");
    await holder.line("stdout", /^forwarded$/);
    assert(pids.every(isAlive));
    holder.signal(signal);
    assertEquals(await holder.status(), status);
    await eventually("the command and its child to end", () => !pids.some(isAlive));
  }
});

onLinux.test("a command that ignores SIGTERM is killed after its lock is lost", async (harness) => {
  const { lock, node } = await startStore(harness);
  const script = "(trap '' TERM; exec sleep 600) & trap 'echo term; exit 0' TERM; echo $!; wait";
  const holder = harness.start(...lock("a --ttl 3s", script));
  const child = (await holder.line("stdout", /^\d+$/)).text;
  await node.kill();
  await holder.assertExitsWith(76, "lock_lost");
  assertEquals(holder.lines("stdout"), [child, "term"]);
  await eventually("the child to end", () => !isAlive(child));
});

onLinux.test("children in other process groups end with the command", async (harness) => {
  const { lock, address } = await startStore(harness);
  const child = `timeout 600 sh -c 'trap "" INT; echo $$; exec sleep 600'`;
  const script = `trap 'exit 9' INT; trap 'echo forwarded' WINCH; ${child} & wait; wait`;
  for (const [name, status] of [["SIGINT", 9], ["SIGKILL", 137], ["lost", 76]] as const) {
    const holder = harness.start(...lock(`${name} --ttl 6s`, script));
    const pid = (await holder.line("stdout", /^\d+$/)).text;
    holder.signal("SIGWINCH");
    await holder.line("stdout", /^forwarded$/);
    if (name !== "lost") holder.signal(name);
    else await harness.run(["kv", "--connect", address, "--", "delete", "locks/lost"]);
    await eventually(`the child to end (${name})`, () => !isAlive(pid));
    assertEquals(await holder.status(), status);
  }
});

onLinux.test("the children of a command end before the next holder starts", async (harness) => {
  const { lock } = await startStore(harness);
  for (
    const [end, status] of [["kill -TERM $$", 143], ["kill -KILL $$", 137], ["exit 0", 0]] as const
  ) {
    const holder = harness.start(...lock("a", `sleep 600 & echo $!; ${end}`));
    const child = (await holder.line("stdout", /^\d+$/)).text;
    const next = harness.start(...lock("a", "echo started"));
    await next.line("stdout", /^started$/);
    assert(!isAlive(child));
    assertEquals([await holder.status(), await next.status()], [status, 0]);
  }
});
