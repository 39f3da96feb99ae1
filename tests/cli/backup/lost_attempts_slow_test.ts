/**
 * These tests lose an attempt of each method of a restore in turn. The command must end as it does
 * without the loss, and leave the same content. `TRILOG_BACKUP_SEEDS=100-200` runs other seeds.
 */

import { assert, assertEquals } from "@std/assert";
import { toTrilogError } from "../../../lib/base/errors.ts";
import { Prng } from "../../../lib/base/prng.ts";
import { type Part, readBackup } from "../../../lib/cli/backup/backup_file.ts";
import { abandonKeys, abandonRestore } from "../../../lib/cli/backup/restore_resumable.ts";
import { restoreIdOfFile } from "../../../lib/cli/backup/restore_summary.ts";
import { MIN_ITERATIONS } from "../../../lib/consensus/net/handshake/credentials.ts";
import { verifiersOf } from "../../../lib/consensus/net/handshake/scram.ts";
import { recordsOf } from "../../../lib/protocol/batch/batch_reader.ts";
import * as protocol from "../../../lib/protocol/mod.ts";
import { sweepSize } from "../../runner/sweeps.ts";
import { rejectsWith } from "../../support/refusals.ts";
import * as files from "./files.ts";
import { loseAttempts, LOSSES } from "./lost_attempts.ts";
import { ONE_SERVER, PASSWORD, type Program, World } from "../../support/backup_world.ts";

const SEEDS = Deno.env.get("TRILOG_BACKUP_SEEDS") ?? `1-${sweepSize({ sample: 1, full: 10 })}`;
const [FIRST_SEED, LAST_SEED = FIRST_SEED] = SEEDS.split("-").map(Number);
/** The time after which every late request has arrived. */
const LATEST_MS = 500;

const PLAIN: readonly Part[] = [
  files.topicPart("t"),
  files.batchPart("t", 2, "a", "b"),
  files.partitionPart("t", 2, 4),
  { kind: "position", group: "readers", topic: "t", partition: 0, offset: 3, metadata: null },
];
const JOBS = [files.workGroupPart("workers"), files.jobsPart("workers", "t", 2, [])];

interface Scenario {
  file(): string | Promise<string>;
  prepare?(world: World, file: string): Promise<void>;
  run?(world: World, file: string, program: Program): Promise<unknown>;
  /** The code with which the command fails, if it does. */
  readonly refusal?: string;
}

/** Returns a backup with keys, job ids, results, errors, steps and a schedule. */
async function backupOfQueue(): Promise<string> {
  const world = await World.start(1, ONE_SERVER);
  // The ages of the messages in a history would depend on how long the restore takes.
  const mail = world.client.queue("mail", { history: false, retries: 0 });
  const worker = mail.process(async (job) => {
    if (job.data === "fails") throw new Error("no address");
    if (job.data === "sleeps") await job.sleep("rest", 86_400_000);
    return "sent";
  });
  for (const id of ["succeeds", "fails", "sleeps"]) await world.settle(mail.add(id, { id }));
  await world.settle(mail.schedules.set("yearly", { cron: "0 0 1 7 *" }));
  await world.settle(world.client.kv.set("key", "value"));
  await world.commit("readers", "mail", 3);
  await world.cluster.run(1_000);
  await world.settle(worker.stop());
  return await world.backUp();
}

async function joinReaders(world: World, topic: string): Promise<void> {
  void world.client.consumer("readers", [topic]).next().catch(() => {});
  await world.cluster.run(1_000);
}

const SCENARIOS: Readonly<Record<string, Scenario>> = {
  "a restore": { file: backupOfQueue },
  "a restore with --only": {
    file: backupOfQueue,
    run: (world, file, program) => world.restore(file, { only: ["mail"] }, program),
  },
  "a restore that meets a group with members": {
    file: () => files.backupFile(...PLAIN),
    prepare: (world) => world.createTopic("other").then(() => joinReaders(world, "other")),
    refusal: "group_not_empty",
  },
  "abandoning a restore beside a group with members": {
    file: () => files.backupFile(...files.keysParts(1, [files.keyEntry("a")]), ...PLAIN, ...JOBS),
    async prepare(world, file) {
      await world.interruptRestore(file, protocol.storeOffsetMethod.name);
      await joinReaders(world, "t");
    },
    async run(world, file, { client }) {
      const id = restoreIdOfFile(file);
      const topics = await world.settle(abandonRestore(client, id));
      return [topics, await world.settle(abandonKeys(client, id))];
    },
  },
};

/** Returns a backup of the cluster, without the fields that depend on time or chance. */
async function contentOf(world: World): Promise<unknown[]> {
  return [...readBackup(await world.backUp())].flatMap((part): unknown[] => {
    if (part.kind === "batch") {
      return [...recordsOf(part.bytes)].map((one) => [one.offset, one.value]);
    }
    // A coordinator lowers the end times of results to its own clock.
    if (part.kind === "work_results") {
      return [part.page.ids, part.page.results.map((one) => ({ ...one, endedAtMs: 0 }))];
    }
    return ["cluster", "origin", "store"].includes(part.kind) ? [] : [part];
  });
}

/** Runs a scenario, and loses the attempts that `isLost` selects. */
async function outcomeOf(
  { prepare, run }: Scenario,
  file: string,
  seed: number,
  random: Prng,
  isLost: (method: string) => boolean,
) {
  const world = await World.start(seed, ONE_SERVER);
  await prepare?.(world, file);
  const program = world.newProgram(protocol.RESTORE_CLIENT_NAME);
  loseAttempts(
    program,
    (name) => isLost(name) ? random.pick(LOSSES) : null,
    random.below(LATEST_MS),
  );
  const ending = await (run?.(world, file, program) ?? world.restore(file, {}, program)).then(
    (result) => ({ result, code: undefined }),
    (thrown) => ({ result: toTrilogError(thrown).message, code: toTrilogError(thrown).code }),
  );
  await world.cluster.run(LATEST_MS);
  return { ...ending, content: await contentOf(world) };
}

for (let seed = FIRST_SEED; seed <= LAST_SEED; seed += 1) {
  for (const [name, scenario] of Object.entries(SCENARIOS)) {
    Deno.test(`a lost attempt does not change ${name}: seed ${seed}`, async () => {
      const random = new Prng(seed);
      const file = await scenario.file();
      const methods = new Set<string>();
      const expected = await outcomeOf(scenario, file, seed, random, (one) => !methods.add(one));
      assertEquals(expected.code, scenario.refusal, String(expected.result));
      assert(methods.size > 5);
      for (const method of methods) {
        // Every request is hit, also one whose first attempt only finds no leader.
        let attempts = 0;
        const isLost = (one: string) => one === method && attempts++ % 2 === 0;
        assertEquals(await outcomeOf(scenario, file, seed, random, isLost), expected, method);
      }
    });
  }
}

Deno.test("a restore that its own users lock out after a lost response says what to do", async () => {
  const verifiers = verifiersOf(PASSWORD, () => new Uint8Array(16), MIN_ITERATIONS);
  const grants = [{ right: "admin", topics: "*" }] as const;
  const user = { name: "root", verifiers, grants, createdAtMs: 0 };
  const file = files.backupFile(...PLAIN, { kind: "user", user });
  const world = await World.start(1, ONE_SERVER);
  const program = world.newProgram(protocol.RESTORE_CLIENT_NAME);
  let attempts = 0;
  const isFirst = (name: string) => name === protocol.openRestoreMethod.name && attempts++ === 0;
  loseAttempts(program, (name) => isFirst(name) ? "response" : null);
  await rejectsWith("outcome_unknown", () => world.restore(file, {}, program), "--user");
  world.logIn("root");
  await world.restore(file);
  assertEquals(await world.values("t"), ["a", "b"]);
});
