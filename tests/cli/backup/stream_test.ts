/** These tests check backups on standard output and standard input. */

import { assertEquals, assertThrows } from "@std/assert";
import { concatBytes } from "../../../lib/base/encoding/bytes.ts";
import { backUp } from "../../../lib/cli/backup/backup.ts";
import { BackupInput, readStream, StreamWriter } from "../../../lib/cli/backup/backup_stream.ts";
import { sleep } from "../../../lib/base/time/clock.ts";
import { checkRestorable, checkSummary } from "../../../lib/cli/backup/restore_plan.ts";
import { receiveBatches } from "../../../lib/cli/backup/restore_stream.ts";
import { readSummary } from "../../../lib/cli/backup/restore_summary.ts";
import { rejectsWith } from "../../support/refusals.ts";
import { FakeTerminal } from "../../terminal/fake_terminal.ts";
import { EAGER_COMPACTION, World } from "../../support/backup_world.ts";

Deno.test("a stream begins once the pins are released, and an interrupted restore of it resumes", async () => {
  const world = await World.start(1, { managers: 1 });
  await world.createTopic("table", { options: EAGER_COMPACTION });
  await world.produce("table", "a=1", "b=2");
  await world.settle(world.client.kv.set("key", "value"));
  const { client, clock } = world.newProgram();
  const [terminal, chunks, pins] = [new FakeTerminal(), [], []];
  terminal.write = (bytes) => {
    chunks.push(bytes.slice());
    pins.push(world.leaderOf("table")!.served.machine.backups.isPinned);
    return sleep(clock, 1_000);
  };
  const writer = new StreamWriter(terminal);
  const options = { withData: true, progress: { add() {} }, warn() {} };
  await world.settle(backUp(client, writer, options).finally(() => writer.abandon()));
  assertEquals(pins, [false]);

  const bytes = concatBytes(chunks);
  const read = (...input: Uint8Array[]) => readStream(new FakeTerminal({ input }));
  using truncated = await read(bytes.subarray(0, -1));
  assertThrows(() => checkRestorable(truncated), Error, "in standard input: it is truncated");
  const target = await World.start(2, { managers: 1 });
  using first = await read(bytes);
  const interrupted = target.startRestore(first, undefined, ({ process }) => process.kill());
  await target.cluster.until("the restore is killed", () => !interrupted.process.alive);
  using second = await read(bytes.subarray(0, 20), bytes.subarray(20));
  await target.settle(target.startRestore(second).done);
  assertEquals(await target.values("table"), ["a=1", "b=2"]);
  assertEquals((await target.settle(target.client.kv.get("key"))).text(), "value");
});

Deno.test("a backup without data is refused by the check, and by a direct restore before any change", async () => {
  const world = await World.start(3, { managers: 1 });
  await world.createTopic("t");
  const file = await world.backUp({ withData: false });
  const scope = { requiresData: true };
  assertThrows(() => checkSummary({ ...readSummary(file), ...scope }), Error, "--no-with-data");
  await world.burn();
  const { client } = world.newProgram();
  using input = new BackupInput(new FakeTerminal({ input: [Deno.readFileSync(file)] }));
  const receive = () => world.settle(receiveBatches(client, input, scope, { add() {} }));
  await rejectsWith("invalid_argument", receive, "--no-with-data");
  assertEquals((await world.settle(client.refresh())).topics, []);
});

Deno.test("a terminal is refused, and so is a temporary directory that does not exist", async () => {
  const terminal = new FakeTerminal({ isTerminal: true });
  assertThrows(() => new StreamWriter(terminal), Error, "Cannot write a backup to a terminal");
  await rejectsWith("usage", () => readStream(terminal), "Cannot read a backup from a terminal");
  const lacking = new FakeTerminal({ environment: { TMPDIR: "/no/such/place" } });
  assertThrows(() => new StreamWriter(lacking), Error, "Set TMPDIR");
});
