/** This test upgrades three processes of `trilog/raft` from the previous release, while commands arrive. */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { join, toFileUrl } from "@std/path";
import { HIGHEST_LEVEL, SERVED_LEVEL } from "../../lib/base/levels.ts";
import { readIdentity } from "../../lib/consensus/storage/directory/identity.ts";
import { DenoDisk } from "../../lib/consensus/storage/disks/deno_disk.ts";
import { eventually, freeAddress, ROOT, skippedIf, sleep } from "../../tools/harness/harness.ts";
import { hasSources, PREVIOUS_COMMIT, sourcesOf } from "./builds.ts";

const NAMES = ["a", "b", "c"];
const PROGRAM = join(import.meta.dirname!, "library_member.js");

class Members {
  readonly running = {};
  private readonly peers = Object.fromEntries(NAMES.map((name) => [name, freeAddress()]));
  private readonly root: string;
  private requestCount = 0;

  constructor(private readonly harness) {
    this.root = harness.temporaryDirectory();
  }

  start(name, sources) {
    const config = join(sources, "deno.json");
    const module = toFileUrl(
      join(sources, JSON.parse(Deno.readTextFileSync(config)).exports["./raft"]),
    );
    const options = { name, peers: this.peers, token: "secret", directory: join(this.root, name) };
    const flags = ["run", "--quiet", "-A", "--no-check", "--no-lock", "--config", config];
    return this.running[name] = this.harness
      .startCommand(Deno.execPath(), ...flags, PROGRAM, module.href, JSON.stringify(options));
  }

  async stop(name) {
    const member = this.running[name];
    delete this.running[name];
    await member.endInput();
    assertEquals(await member.status(), 0, member.text("stderr"));
  }

  async restart(name, sources) {
    await this.stop(name);
    this.start(name, sources);
    await eventually("a read", () => this.ask(name, "tasks"));
  }

  async ask(name, call, fields = {}) {
    const [member, number] = [this.running[name], this.requestCount += 1];
    await member.write(`${JSON.stringify({ number, call, ...fields })}\n`);
    const { text } = await member.line("stdout", new RegExp(`^{"number":${number}\\b`));
    const { value = true, message } = JSON.parse(text);
    if (message !== undefined) throw new Error(`${name}: ${message}`);
    return value;
  }

  levels() {
    return NAMES.map((name) => readIdentity(new DenoDisk(join(this.root, name))).level);
  }
}

/** Creates tasks through any running member, and repeats each with its id until it is acknowledged. */
function startLoad(members) {
  let [count, isOver] = [0, false];
  const finished = (async () => {
    for (; !isOver; count += 1) {
      const fields = { command: { id: count, owner: "ann" }, id: `${count}` };
      await eventually("a command", () => {
        const names = Object.keys(members.running);
        return members.ask(names[count % names.length], "propose", fields);
      });
      await sleep(20);
    }
    return count;
  })();
  return {
    async progress() {
      const goal = count + 6;
      await eventually("more commands", () => count >= goal);
    },
    stop: () => (isOver = true, finished),
  };
}

const { test } = skippedIf(!hasSources(PREVIOUS_COMMIT));

test("a library's cluster is upgraded from the previous release, and can go back until upgrade()", async (harness) => {
  const [members, old] = [new Members(harness), await sourcesOf(PREVIOUS_COMMIT)];
  for (const name of NAMES) members.start(name, old);
  const load = startLoad(members);
  await load.progress();

  await members.restart("a", ROOT);
  await members.ask("a", "snapshot");
  await members.ask("a", "upgrade");
  await members.running.a.line("stderr", /b supports only feature level \d+, c supports only/);
  assertEquals((await members.ask("a", "status")).featureLevel, SERVED_LEVEL);
  for (const [name, sources] of [["b", ROOT], ["c", ROOT], ["a", old], ["a", ROOT]]) {
    await load.progress();
    await members.restart(name, sources);
  }
  assertEquals(members.levels(), NAMES.map(() => SERVED_LEVEL));

  await members.ask("b", "upgrade");
  await members.ask("b", "propose", { command: { id: "optional" } });
  await members.ask("c", "tasks");
  await members.restart("c", ROOT);
  await members.ask("b", "propose", { command: { id: "optional", owner: "bob" } });
  await load.progress();
  const count = await load.stop();
  for (const name of NAMES) {
    const tasks = await members.ask(name, "tasks");
    const [optional] = tasks.splice(tasks.findIndex(({ id }) => id === "optional"), 1);
    assertEquals(Object.keys(optional), ["id", "owner", "changes"]);
    assertEquals(
      tasks,
      Array.from({ length: count }, (_, id) => ({ id, owner: "ann", changes: 1 })),
    );
  }
  assertEquals(members.levels(), NAMES.map(() => HIGHEST_LEVEL));

  for (const name of NAMES) await members.stop(name);
  const refused = members.start("a", old);
  assertEquals(await refused.status(), 1);
  assertStringIncludes(refused.text("stderr"), "a newer trilog wrote it");
});
