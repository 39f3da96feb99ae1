/** These tests check that large values are backed up and restored with their jobs. */

import { assert, assertEquals, assertMatch, assertThrows } from "@std/assert";
import { concatBytes } from "../../../lib/base/encoding/bytes.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { backUp } from "../../../lib/cli/backup/backup.ts";
import { readBackup } from "../../../lib/cli/backup/backup_file.ts";
import { BackupInput } from "../../../lib/cli/backup/backup_stream.ts";
import { DirectStream } from "../../../lib/cli/backup/direct_stream.ts";
import { checkRestorable, checkSummary } from "../../../lib/cli/backup/restore_plan.ts";
import { abandonRestore } from "../../../lib/cli/backup/restore_resumable.ts";
import { restoreIdOfFile } from "../../../lib/cli/backup/restore_summary.ts";
import { callCoordinatorOf } from "../../../lib/client/connection/coordinators.ts";
import { encodeCommand } from "../../../lib/partition/commands.ts";
import { RESTORE_CLIENT_NAME, restoreValueMethod } from "../../../lib/protocol/mod.ts";
import { failure } from "../../coordinator/jobs/results/scenario.ts";
import { aroundRequests, leaderOf, wait } from "../../coordinator/workflows/backup_world.ts";
import { MIB, valueLeaderOf } from "../../coordinator/workflows/large_values.ts";
import { ONE_SERVER, World } from "../../support/backup_world.ts";
import { writtenFile } from "./files.ts";
import { agentsOf, assertContinues, worldWithAgent } from "./large_values.ts";
import { inputOf, restoreStream } from "./streams.ts";

const emptyWorld = () => World.start(2, ONE_SERVER);
const valueBytesOf = (world: World) => valueLeaderOf(world, "agents").served.replica.store.bytes();

/** Makes all requests of a program with a method wait for one run of `action`. */
function beforeFirst(program, name: string, action): void {
  let done;
  aroundRequests(program, async ({ method }, send) => {
    if (method === name) await (done ??= action());
    return await send();
  });
}

async function restart(world: World, { server }): Promise<void> {
  server.stop("kill");
  await wait(world, 3_000);
  server.start();
}

/** Returns a program whose restore fails at a piece, and the pieces that it has sent. */
function restorer(world: World, failingPiece = Infinity) {
  const [program, pieces] = [world.newProgram(RESTORE_CLIENT_NAME), []];
  aroundRequests(program, ({ method, request }, send) => {
    if (method !== "groups.restore_value" || pieces.push(request) < failingPiece) return send();
    throw new TrilogError("cancelled", "interrupted");
  });
  return { program, pieces };
}

Deno.test("a restored agent continues with its large values, which retention keeps", async () => {
  const { world } = await worldWithAgent();
  const file = await world.backUp();
  assert(!valueLeaderOf(world, "agents").served.machine.backups.isPinned);
  const restored = await emptyWorld();
  assertEquals(await restored.restore(file), []);
  await restored.cluster.run(20_000);
  await assertContinues(restored);
});

Deno.test("a direct backup and a direct restore keep no value in their outlines", async () => {
  const { world } = await worldWithAgent(ONE_SERVER, Array(12).fill(300_000));
  const [chunks, writtenAtValue] = [[], []];
  const stream = new DirectStream({ write: (bytes) => void chunks.push(bytes), flush() {} });
  const add = (_, bytes) => bytes === 300_000 && writtenAtValue.push(chunks.length);
  const options = { withData: true, progress: { add }, warn() {} };
  await world.settle(backUp(world.newProgram().client, stream, options));
  assertEquals(new Set(writtenAtValue).size, 12, "each value is written before the next is added");
  assert(concatBytes(stream.outline).length < 10_000);
  const bytes = concatBytes(chunks);
  using input = new BackupInput(inputOf(bytes, 65_536));
  assertEquals(checkSummary(await input.readSummary()).warnings, []);
  assert(input.outline.file.statSync().size < 10_000);

  const restored = await emptyWorld();
  await failure(restoreStream(restored, bytes.subarray(0, -400_000)), "corrupt", "resumes it");
  await restoreStream(restored, bytes);
  await assertContinues(restored);
});

Deno.test("a job that ends during the backup keeps its values, across changes of both leaders", async () => {
  const { world, agents } = await worldWithAgent({}, [MIB]);
  const backup = world.startBackup();
  beforeFirst(backup, "broker.backup_chunks", async () => {
    await agents.finish("a");
    for (const leader of [leaderOf, valueLeaderOf]) await restart(world, leader(world, "agents"));
    await wait(world, 45_000);
  });
  await world.settle(backup.done);
  assertEquals(backup.warnings, []);
  await world.cluster.run(10_000);
  assert(valueBytesOf(world) < 600_000, "the values are deleted after the backup");
  const restored = await emptyWorld();
  await restored.restore(backup.file);
  await assertContinues(restored);
});

Deno.test("a backup whose pin has expired fails instead of omitting values", async () => {
  const { world, agents } = await worldWithAgent(ONE_SERVER, [MIB]);
  const backup = world.startBackup();
  aroundRequests(backup, ({ request }, send) => request.isRenewal ? Promise.resolve({}) : send());
  beforeFirst(
    backup,
    "broker.backup_chunks",
    () => agents.finish("a").then(() => wait(world, 45_000)),
  );
  await failure(world.settle(backup.done), "offset_out_of_range", "pin, which protects them");
});

Deno.test("a backup repeats its cut if the first large value appears after its pins", async () => {
  const { world, agents } = await worldWithAgent(ONE_SERVER, [10]);
  const backup = world.startBackup();
  beforeFirst(backup, "groups.pause_outbox", () => agents.park("b", [MIB]));
  await world.settle(backup.done);
  const restored = await emptyWorld();
  await restored.restore(backup.file);
  await assertContinues(restored, "b");
});

Deno.test("a lost value causes a warning that names its job, and is restored as lost", async () => {
  const { world, agents } = await worldWithAgent(ONE_SERVER, [MIB]);
  await world.settle(agents.park("b", [MIB]));
  const { replica } = valueLeaderOf(world, "agents").served;
  await world.settle(replica.propose(encodeCommand({ kind: "delete_before", offset: 3 })));
  const { file, warnings, done } = world.startBackup();
  await world.settle(done);
  assertMatch(warnings.join("\n"), /^the servers had lost .* "page 0" of job agents\/\d+\/\d+ .*$/);
  const restored = await emptyWorld();
  assertEquals((await restoreStream(restored, Deno.readFileSync(file))).restore.warnings, warnings);
  assertEquals((await restored.warningsOfBackup()).length, 1);
  const { job, value } = readBackup(file).find(({ text }) => text === null);
  const request = { job, value, from: 0, piece: new Uint8Array(32_768) };
  const late = callCoordinatorOf(restored.client, "agents", restoreValueMethod, request, 5_000);
  await failure(restored.settle(late), "invalid_argument", "not belong to an unfinished restore");
  await assertContinues(restored, "b");
  const again = agentsOf(restored);
  await failure(restored.settle(again.finish("a")), "job_failed", "the servers have lost it");
  assertEquals(again.runs, []);
});

Deno.test("a resumed restore stores each value once, and an abandoned one keeps none", async () => {
  const { world } = await worldWithAgent(ONE_SERVER, [300_000, 4 * MIB]);
  const file = await world.backUp();
  const restored = await emptyWorld();
  const interrupt = () =>
    failure(restored.restore(file, {}, restorer(restored, 6).program), "cancelled");
  await interrupt();
  await restored.settle(abandonRestore(restored.client, restoreIdOfFile(file)));
  await restored.cluster.run(30_000);
  assert(valueBytesOf(restored) < 600_000, `${valueBytesOf(restored)} bytes are left`);
  const chunkCount = () => valueLeaderOf(restored, "agents").served.machine.endOffset;
  const before = chunkCount();
  await interrupt();
  await restored.cluster.run(10_000);
  const { program, pieces } = restorer(restored);
  await restored.restore(file, {}, program);
  assert(pieces.length < 9, `${pieces.length} pieces`);
  assertEquals(chunkCount() - before, 10 + 128);
  await assertContinues(restored);
});

Deno.test("a restore outlasts the leader of its coordinator in the middle of a value", async () => {
  const { world } = await worldWithAgent(ONE_SERVER, [2 * MIB]);
  const file = await world.backUp();
  const restored = await World.start(2);
  const program = restored.newProgram(RESTORE_CLIENT_NAME);
  let failover;
  aroundRequests(program, async ({ request }, send) => {
    if (request.from === MIB) await (failover ??= restart(restored, leaderOf(restored, "agents")));
    return await send();
  });
  await restored.restore(file, {}, program);
  assert(failover !== undefined);
  await assertContinues(restored);
});

Deno.test("--only restores the values of its queue, and sends no others", async () => {
  const { world } = await worldWithAgent(ONE_SERVER, [MIB]);
  await world.settle(agentsOf(world, "others").park("a", [MIB]));
  const file = await world.backUp();
  const restored = await emptyWorld();
  const { program, pieces } = restorer(restored);
  await restored.restore(file, { only: ["others"] }, program);
  assertEquals(new Set(pieces.map(({ job }) => job.topic)), new Set(["others"]));
  await restored.settle(
    restored.client.workflow("others", { version: 1, history: false }).resume(),
  );
  await assertContinues(restored, "a", "others");
});

Deno.test("a restore skips the values of a job that it has restored as finished", async () => {
  const { world } = await worldWithAgent(ONE_SERVER, [MIB]);
  const parts = readBackup(await world.backUp())
    .map((part) => part.kind === "work_lane" ? { ...part, first: 1, jobs: [] } : part).toArray();
  const restored = await emptyWorld();
  const { program, pieces } = restorer(restored);
  await restored.restore(writtenFile(parts), {}, program);
  assertEquals([pieces.length, valueLeaderOf(restored, "agents")], [1, undefined]);
});

Deno.test("a file whose values do not match its records, or exceed a limit, is refused", async () => {
  const { world } = await worldWithAgent(ONE_SERVER, [300_000]);
  const parts = [...readBackup(await world.backUp())];
  const changed = (kind, change) => parts.flatMap((one) => one.kind === kind ? change(one) : one);
  const withSizes = (sizes, fields = {}) => {
    const values = sizes.map((bytes, at) => ({ name: `page ${at}`, id: "v", bytes }));
    return parts.flatMap((part) => {
      if (part.kind === "value") return values.map((value) => ({ ...part, value, text: null }));
      if (part.kind !== "work_steps") return part;
      const [record] = part.page.records;
      const steps = values
        .map((largeValue) => ({
          ...record.steps[0],
          name: largeValue.name,
          largeValue,
          ...fields,
        }));
      return { ...part, page: { ...part.page, records: [{ ...record, steps }] } };
    });
  };
  checkRestorable(writtenFile(withSizes(Array(16).fill(4 * MIB))));
  for (
    const [damaged, reason] of [
      [changed("value", () => []), "it lacks a large value"],
      [changed("value", (one) => [one, one]), "does not match the job's record"],
      [changed("value", (one) => ({ ...one, text: one.text.slice(1) })), "does not match"],
      [changed("values", () => []), "do not follow all its other parts"],
      [changed("values", (one) => ({ ...one, messages: 7 })), "its counts"],
      [withSizes([4 * MIB + 1]), "is invalid"],
      [withSizes([0]), "is invalid"],
      [withSizes([...Array(16).fill(4 * MIB), 1]), "is invalid"],
      [withSizes([100], { value: "1" }), "is invalid"],
    ]
  ) assertThrows(() => checkRestorable(writtenFile(damaged)), TrilogError, reason);
});
