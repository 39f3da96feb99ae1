/** These tests run the recipes of docs/store.md exactly as written, while servers are killed. */

import { assert, assertEquals } from "@std/assert";
import { join } from "@std/path";
import {
  eventually,
  type Harness,
  onLinux,
  ROOT,
  type RunningProcess,
} from "../../../tools/harness/harness.ts";
import { Servers } from "../../../tools/harness/servers.ts";

const page = Deno.readTextFileSync(join(ROOT, "docs/store.md"));

/** Returns the first code block under a heading of the page. */
function recipe(heading: string): string {
  return /^```\w*\n(.*?)^```/ms.exec(page.split(`\n## ${heading}\n`)[1])![1];
}

/** Starts three servers. `crash` kills one of them and starts it again. */
async function startServers(harness: Harness) {
  const servers = new Servers(harness);
  const bootstrap = servers.cluster.bootstrap = servers.addresses.join(",");
  const start = (at: number) => servers.start(at + 1, "--join", bootstrap);
  const running = [0, 1, 2].map(start);
  await servers.waitForSize(3, 3);
  await harness.runOk(["lock", "first", "--bootstrap", bootstrap, "--", "true"]);
  const crash = async (at: number) => {
    await running[at].kill();
    running[at] = start(at);
    await running[at].line("stderr", /registered/);
  };
  return { crash, environment: ["env", `TRILOG_BOOTSTRAP=${bootstrap}`] };
}

onLinux.test("the cron job runs once on three machines while each server is killed", async (harness) => {
  const { crash, environment } = await startServers(harness);
  const directory = harness.temporaryDirectory();
  Deno.symlinkSync(harness.binary, join(directory, "trilog"));
  const job = '#!/bin/sh\necho "$TRILOG_LOCK_TOKEN" >> tokens\n';
  Deno.writeTextFileSync(join(directory, "report.sh"), job, { mode: 0o755 });
  const line = recipe("A cron job that runs once").replace(/^(\S+ +){5}/, "");
  const script = `cd "$0" && PATH="$0:$PATH" && ${line}`;
  const cron = () => harness.startCommand(...environment, "sh", "-c", script, directory);
  const machines: RunningProcess[] = [];
  for (const at of [0, 1, 2]) {
    machines.push(cron());
    await crash(at);
  }
  const statuses = await Promise.all(machines.map((machine) => machine.status()));
  assertEquals(statuses.sort(), [0, 75, 75], Deno.readTextFileSync(join(directory, "report.log")));
  assert(/^\d+\n$/.test(Deno.readTextFileSync(join(directory, "tokens"))));
});

onLinux.test("one program leads at a time while servers and the leader are killed", async (harness) => {
  const { crash, environment } = await startServers(harness);
  const file = harness.temporaryPath("scheduler.mts");
  Deno.writeTextFileSync(file, recipe("Leader election"));
  const deno = [Deno.execPath(), "run", "-A", "--no-check", "--config", join(ROOT, "deno.json")];
  const names = ["a", "b"];
  const programs = names.map((name) => harness.startCommand(...environment, ...deno, file, name));
  const writes = () =>
    programs.flatMap((
      program,
    ) => [...program.text("stdout").matchAll(/^(\w) wrote revision (\d+) with token (\d+)$/gm)])
      .map(([, name, revision, token]) => ({
        name,
        revision: Number(revision),
        token: Number(token),
      }))
      .sort((left, right) => left.revision - right.revision);
  const nextWrite = (isWanted: (name: string) => boolean = () => true) => {
    const { length } = writes();
    return eventually(
      "a leader's write",
      () => writes().slice(length).find(({ name }) => isWanted(name)),
    );
  };
  let leader = await nextWrite();
  for (const at of [0, 1, 2]) {
    await crash(at);
    leader = await nextWrite();
  }
  await programs[names.indexOf(leader.name)].kill();
  const successor = await nextWrite((name) => name !== leader.name);
  await programs[names.indexOf(successor.name)].line(
    "stdout",
    new RegExp(`leader is ${successor.name}`),
  );
  assert(successor.token > leader.token);
  const tokens = writes().map(({ token }) => token);
  assertEquals(tokens, tokens.toSorted((left, right) => left - right));
});
