/** This check runs the ATMs of docs/raft.md in Deno, and kills their leader. */

import { assertEquals } from "@std/assert";
import { join, toFileUrl } from "@std/path";
import { eventually, freeAddress, freePort, processes, ROOT } from "../../tools/harness/harness.ts";
import { isFree } from "../../tools/harness/ports.ts";

/** Under Wine, loading modules is slow, and an answer can take seconds. */
const PATIENCE_MS = 120_000;
const NAMES = ["a", "b", "c"];

/** Writes the tutorial's files with other addresses, and returns the program that starts one ATM. */
function writeProgram(folder: string, addresses: readonly string[]): string {
  const { exports } = JSON.parse(Deno.readTextFileSync(join(ROOT, "deno.json")));
  const page = Deno.readTextFileSync(join(ROOT, "docs/raft.md"))
    .replace('"trilog/raft"', `"${toFileUrl(join(ROOT, exports["./raft"]))}"`)
    .replace(/127\.0\.0\.1:710(\d)/g, (_, number) => addresses[number - 1])
    .replace("startNode({", "startNode({ electionTimeoutMs: 3_000,");
  for (const [, file, code] of page.matchAll(/<!-- file: (\S+) -->\s+```js\n(.*?)```/gs)) {
    Deno.writeTextFileSync(join(folder, file), code);
  }
  const main =
    'Deno.chdir(import.meta.dirname); Deno.env.set("RAFT_TOKEN", "secret"); await import("./atm.mjs");';
  Deno.writeTextFileSync(join(folder, "main.mjs"), main);
  return join(folder, "main.mjs");
}

processes.test("three nodes of the library keep a balance when their leader is killed and returns", async (harness) => {
  const [addresses, ports] = [NAMES.map(() => freeAddress()), NAMES.map(() => freePort())];
  const program = writeProgram(harness.temporaryDirectory(), addresses);
  const deno = [Deno.execPath(), "run", "-A", "--config", join(ROOT, "deno.json"), program];
  const start = (at) => harness.startCommand(...deno, NAMES[at], `${ports[at]}`);
  const ask = (at, method, query) =>
    eventually(`an answer to ${query}`, async () => {
      const response = await fetch(`http://127.0.0.1:${ports[at % 3]}/?${query}`, { method });
      const text = await response.text();
      assertEquals(response.status, 200, text);
      return text.trim();
    }, PATIENCE_MS);

  const atms = [0, 1, 2].map(start);
  const { text } = await atms[0].line("stdout", /^leader: [abc]$/, { timeoutMs: PATIENCE_MS });
  const leader = NAMES.indexOf(text.at(-1)!);
  assertEquals(await ask(leader, "POST", "to=ann&cents=100&id=1"), "ok");
  for (const at of [0, 1, 2]) assertEquals(await ask(at, "GET", "account=ann"), "100");
  await atms[leader].kill();
  assertEquals(await ask(leader + 1, "POST", "to=ann&cents=100&id=1"), "ok");
  assertEquals(await ask(leader + 2, "POST", "from=ann&cents=30&id=2"), "ok");
  await eventually("the end of the leader", () => isFree(ports[leader]));
  start(leader);
  for (const at of [0, 1, 2]) assertEquals(await ask(at, "GET", "account=ann"), "70");
});
