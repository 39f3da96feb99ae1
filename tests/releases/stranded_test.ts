/**
 * The second release modified the brokers' data of the first release and then refused to open it.
 * This test checks that this build opens such data.
 */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import * as present from "trilog/client";
import { UPGRADE_TERM_OFFSET } from "../../lib/consensus/storage/directory/first_terms.ts";
import { DenoDisk } from "../../lib/consensus/storage/disks/deno_disk.ts";
import { inspectDirectory } from "../../lib/consensus/storage/recovery/inspect.ts";
import { PartitionMachine } from "../../lib/partition/machine.ts";
import { replay } from "../../lib/cli/inspect/replay.ts";
import { eventually, freePort, skippedIf } from "../../tools/harness/harness.ts";
import { buildReleased, hasSources, LEVEL_1_RELEASE } from "./builds.ts";
import { type Library, messagesOf } from "./messages.ts";
import { unpackInto } from "./stored.ts";

const FIRST = join(import.meta.dirname!, "2379b67");
const LEADS = /became leader .*group=p\/1\/\S+ term=(\d+)\n/;

const { test } = skippedIf(!hasSources(LEVEL_1_RELEASE));

test(`data that ${LEVEL_1_RELEASE} modified and then refused opens with all its messages`, async (harness) => {
  const folder = harness.temporaryDirectory();
  unpackInto(folder, join(FIRST, "stored"));
  const { messages } = JSON.parse(Deno.readTextFileSync(join(FIRST, "answers.json")));
  const released = await buildReleased(folder, LEVEL_1_RELEASE);
  const address = () => `127.0.0.1:${freePort()}`;
  const words = (id: string, listen: string) => {
    return ["--id", id, "--listen", listen, "--data", join(folder, "queue-hard", id)];
  };
  const managers = ["m1", "m2", "m3"].map((id) => [id, address()]);
  const peers = managers.map((pair) => pair.join("=")).join(",");
  const bootstrap = managers.map(([, listen]) => listen).join(",");
  const brokers = ["b1", "b2", "b3"]
    .map((id) => ["broker", ...words(id, address()), "--managers", bootstrap]);
  for (const broker of brokers) {
    const { stderr } = await harness.runWith(released, broker);
    assertStringIncludes(stderr, "the snapshot's version is not known here");
  }
  for (const [id, listen] of managers) {
    harness.start("manager", ...words(id, listen), "--peers", peers);
  }
  const running = brokers.map((broker) => harness.start(...broker));
  const read = () => messagesOf(present as Library, bootstrap, Object.keys(messages));
  assertEquals(await eventually("all messages", read), messages);
  // Only with such a high term are the entries interpreted as the first release interpreted them.
  const brokerLogs = () => running.map((broker) => broker.text("stderr")).join("");
  const [, term] = await eventually("a leader's line", () => LEADS.exec(brokerLogs()));
  assert(Number(term) > UPGRADE_TERM_OFFSET, term);
  // `inspect --at` interprets them in the same way. Entry 7 is a batch after the first snapshot.
  await Promise.all(running.map((broker) => broker.terminate()));
  const disk = new DenoDisk(join(folder, "queue-hard", "b1"));
  const logs = inspectDirectory(disk).groups.find(({ identity }) =>
    identity!.group.startsWith("p/1/")
  )!;
  const { machine } = replay(disk, logs, { index: 7 });
  assert(machine instanceof PartitionMachine && machine.isOfFirstRelease);
});
