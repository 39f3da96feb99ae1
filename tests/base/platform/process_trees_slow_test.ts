/**
 * These tests start real process trees. They need only Deno, so they also run on Windows. On Linux,
 * they run a second time with the search for macOS.
 */

import { assertEquals } from "@std/assert";
import { processTrees } from "../../../lib/base/platform/deno_process_trees.ts";
import { Sessions } from "../../../lib/base/platform/deno_sessions.ts";
import { setSuspended } from "../../../lib/base/platform/deno_suspension.ts";
import { PS_SEARCH } from "../../../lib/base/platform/session_groups.ts";
import { systemClock } from "../../../lib/base/time/system_clock.ts";
import { findProgram } from "../../../tools/harness/programs.ts";
import { skipUnlessLinux } from "../../../tools/harness/skipping.ts";

const IS_WINDOWS = Deno.build.os === "windows";
const WAIT = [Deno.execPath(), "eval", "console.log('ready'); setInterval(() => {}, 1000)"];
/** The grandchild shares the command's output. On Unix, it has a process group of its own. */
const NESTED = IS_WINDOWS
  ? ["cmd", "/d", "/c", "set", "/p", "unused=", "&", ...WAIT]
  : ["bash", "-c", 'set -m; "$@" & wait', "-", ...WAIT];
const PIPES = { stdin: "piped", stdout: "piped", stderr: "null" };

/** Waits for the first output, and returns a function that waits until no process holds the pipe. */
async function whenReady(child) {
  const reader = child.stdout.getReader();
  assertEquals((await reader.read()).done, false);
  return async () => {
    while (!(await reader.read()).done);
    await child.status;
  };
}

const KINDS = {
  "this system": { ignore: false, create: () => processTrees(systemClock) },
  ps: {
    ignore: skipUnlessLinux() || findProgram("ps") === null,
    create: () => new Sessions(systemClock, PS_SEARCH),
  },
};

for (const [kind, { ignore, create }] of Object.entries(KINDS)) {
  const endings = {
    "kill": (tree) => tree.kill(),
    "SIGTERM": (tree) => tree.signal("SIGTERM"),
    "closing": (_, trees) => trees.close(),
  };
  for (const [ending, end] of Object.entries(endings)) {
    Deno.test(`${ending} ends a grandchild, with the means of ${kind}`, { ignore }, async () => {
      const trees = create();
      const tree = trees.start(NESTED, PIPES);
      await tree.guarded;
      await tree.child.stdin.close();
      const ended = await whenReady(tree.child);
      assertEquals(tree.hasProcesses, true);
      await end(tree, trees);
      await ended();
      tree.release();
      await trees.close();
    });
  }
}

Deno.test("a line for the shell keeps its quotes, its variables and its exit status", async () => {
  const trees = processTrees(systemClock);
  const line = `"${Deno.execPath()}" eval "console.log(Deno.env.get('WORD')); Deno.exit(7)"`;
  const tree = trees.startInShell(line, { env: { WORD: "a b" }, stdout: "piped" });
  const [text, { code }] = await Promise.all([tree.child.stdout.text(), tree.child.status]);
  assertEquals([text, code], ["a b\n", 7]);
  tree.release();
  await trees.close();
});

Deno.test("a suspended process answers only after it has been resumed", async () => {
  const echo = "console.log(); await Deno.stdin.readable.pipeTo(Deno.stdout.writable)";
  const child = new Deno.Command(Deno.execPath(), { args: ["eval", echo], ...PIPES }).spawn();
  const ended = await whenReady(child);
  assertEquals(setSuspended(child, true), true);
  await child.stdin.close();
  const silence = new Promise((resolve) => setTimeout(resolve, 500, "silent"));
  assertEquals(await Promise.race([child.status, silence]), "silent");
  assertEquals(setSuspended(child, false), true);
  await ended();
});
