/** This test fills real file systems under nodes of `trilog/raft` in Node.js. */

import { assertEquals, assertMatch } from "@std/assert";
import { join } from "@std/path";
import { SmallDisk } from "../../../lib/verify/chaos/small_disk.ts";
import { eventually, skippedIf } from "../../../tools/harness/harness.ts";
import { skipWithoutMount } from "../../../tools/harness/skipping.ts";
import { Members, NAMES, NODE } from "./raft_members.ts";

const { test } = skippedIf(NODE === null || skipWithoutMount());

/** A few of these use up the space that a segment has allocated in advance. */
const PADDING = " ".repeat(400_000);

/** A start needs space if the kill has left entries that were not synced, which is a matter of chance. */
async function refusedStarts(members: Members): Promise<string[]> {
  const refused = [];
  for (const name of NAMES) {
    if ((await members.ask(name, { f: "status" })).code !== "died") continue;
    await members.running[name].line("stderr", /Free at least \d+MiB, and start again/);
    await members.running[name].line("stderr", /code: 'disk_full'/);
    refused.push(name);
  }
  return refused;
}

test("propose names the full disks, and nothing is lost or applied twice", async (harness) => {
  const members = await Members.install(harness);
  const disks = {};
  for (const name of NAMES) {
    Deno.mkdirSync(join(members.root, name));
    disks[name] = await SmallDisk.mount(join(members.root, name));
    harness.defer(() => disks[name].unmount());
    members.start(name);
  }
  let count = 0;
  const append = async (name, timeoutMs = 500) => {
    const request = {
      f: "append",
      key: "k",
      value: `${count}${PADDING}`,
      id: `${count}`,
      timeoutMs,
    };
    const answer = await members.ask(name, request);
    if (answer.code === undefined) count += 1;
    return answer;
  };
  const refusal = (name, pattern) =>
    eventually("the refusal", async () => {
      const { code, message } = await append(name);
      assertMatch(`${code}: ${message}`, pattern);
      return true;
    }, 20_000);

  const first = await members.whole();
  disks[first].fill();
  for (let at = 0; at < 6; at += 1) assertEquals((await append(first, 30_000)).message, undefined);

  const [second, third] = NAMES.filter((name) => name !== first);
  disks[second].fill();
  const two = [first, second].sort().join(" and ");
  await refusal(third, new RegExp(`disks of ${two} are full. Free some space`));

  disks[third].fill();
  for (const name of NAMES) await members.running[name].kill();
  for (const name of NAMES) members.start(name);
  const refused = await refusedStarts(members);
  const running = NAMES.filter((name) => !refused.includes(name));
  if (running.length >= 2) await refusal(running[0], /(is|are) full. Free some space/);

  for (const name of NAMES) disks[name].free();
  for (const name of refused) members.start(name);
  assertEquals((await append(first, 30_000)).message, undefined);
  for (const name of NAMES) {
    const { value } = await members.ask(name, { f: "get", key: "k", timeoutMs: 30_000 });
    assertEquals(value.trim().split(/ +/).map(Number), [...Array(count).keys()]);
  }
});
