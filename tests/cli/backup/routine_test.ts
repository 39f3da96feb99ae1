/** This test follows what a cluster knows of its routine backups, also across a restore. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { readBackup } from "../../../lib/cli/backup/backup_file.ts";
import { readContacts, readStatus } from "../../../lib/monitor/explain/collect_evidence.ts";
import { evidenceOf } from "../../../lib/monitor/explain/evidence.ts";
import { explainSubject } from "../../../lib/monitor/explain/subjects.ts";
import { MetadataMachine } from "../../../lib/manager/metadata/machine.ts";
import * as protocol from "../../../lib/protocol/mod.ts";
import { rejectsWith } from "../../support/refusals.ts";
import { ONE_SERVER, World } from "../../support/backup_world.ts";

const EVERY_MS = 3_000;
/** The simulated clocks differ by up to a second. */
const SKEW_MS = 1_000;

const change = (world: World, method, fields = {}) =>
  world.ask(method, { requestId: world.client.newRequestId(), ...fields });
const routineOf = async (world: World) =>
  (await world.ask(protocol.backupRoutineMethod, {})).routine;

/** Returns the text with which `explain` reports an overdue backup, or "". */
async function complaintOf(world: World): Promise<string> {
  const { client } = world;
  const [status] = await world.settle(readStatus(client.managers.request.bind(client.managers)));
  const contacts = await world.settle(readContacts(status, client.askServer.bind(client)));
  const findings = explainSubject("cluster", evidenceOf(status, { contacts }));
  return findings.find(({ code }) => code === "backup_overdue")?.text ?? "";
}

Deno.test("only a confirmed backup counts as stored, and a restore brings the routine back", async () => {
  const world = await World.start(1);
  await world.createTopic("t");
  const refusal = "this cluster expects no backups";
  await rejectsWith("invalid_argument", () => world.backUp({ isRoutine: true }), refusal);
  await change(world, protocol.setBackupRoutineMethod, { everyMs: EVERY_MS });
  await world.backUp();
  await rejectsWith("invalid_argument", () => change(world, protocol.confirmBackupMethod));
  await world.backUp({ isRoutine: true });
  await world.cluster.run(2 * EVERY_MS + 2 * SKEW_MS);
  assertMatch(await complaintOf(world), /^No backup has been stored .* expected every 3s$/);

  const file = await world.backUp({ isRoutine: true });
  await world.cluster.run(EVERY_MS);
  await change(world, protocol.confirmBackupMethod);
  assert(
    (await routineOf(world)).ageMs >= EVERY_MS - 2 * SKEW_MS,
    "the age counts from the start of the backup",
  );
  assertEquals(await complaintOf(world), "");
  await world.cluster.run(2 * EVERY_MS);
  assertMatch(await complaintOf(world), /^The last stored backup is [.\d]+s old/);
  const { metadata } = world.cluster.deployment.managers[0];
  const copy = new MetadataMachine();
  copy.restore(metadata.snapshot());
  assertEquals(copy.state.backupRoutine, metadata.state.backupRoutine);
  assertEquals(copy.state.backupRoutine.everyMs, EVERY_MS);

  await change(world, protocol.setBackupRoutineMethod, { everyMs: null });
  assertEquals([await routineOf(world), await complaintOf(world)], [null, ""]);

  const restored = await World.restored(file);
  const routine = await routineOf(restored);
  const [{ takenAtMs }] = readBackup(file);
  assertEquals([routine.everyMs, routine.storedAtMs], [EVERY_MS, takenAtMs]);
  await restored.backUp({ isRoutine: true });
});

Deno.test("a rehearsal takes no routine backups, attracts no clients, and resumes only as one", async () => {
  const world = await World.start(2, ONE_SERVER);
  await change(world, protocol.setBackupRoutineMethod, { everyMs: EVERY_MS });
  await world.createTopic("t");
  await world.produce("t", "saved");
  const file = await world.backUp({ isRoutine: true });
  await world.burn(true);
  await world.interruptRestore(file, "broker.restore_batches", { isRehearsal: true });
  await rejectsWith("topic_exists", () => world.restore(file), "with other flags");
  await world.restore(file, { isRehearsal: true });
  assertEquals(await world.values("t"), ["saved"]);
  await rejectsWith("invalid_argument", () => world.backUp({ isRoutine: true }), "expects no");
  const { restoredFrom, topic } = await world.ask(protocol.originMethod, { topic: "t" });
  assertEquals([restoredFrom, topic], [null, null]);
});
