/**
 * This property test takes a backup under load and faults, and restores it with random kills and
 * very small requests. The result must equal the reference model at the time of the backup, and a
 * second backup must have the same content. `TRILOG_BACKUP_SEEDS=100-200` runs other seeds.
 */

import { assert, assertEquals } from "@std/assert";
import { Prng } from "../../../lib/base/prng.ts";
import { MIN_ITERATIONS } from "../../../lib/consensus/net/handshake/credentials.ts";
import { verifiersOf } from "../../../lib/consensus/net/handshake/scram.ts";
import { recordsOf } from "../../../lib/protocol/batch/batch_reader.ts";
import { saveWork } from "../../../lib/client/jobs/work_groups.ts";
import * as protocol from "../../../lib/protocol/mod.ts";
import { restorableParts } from "../../../lib/cli/backup/restore_plan.ts";
import { readSummary } from "../../../lib/cli/backup/restore_summary.ts";
import { sweepSize } from "../../runner/sweeps.ts";
import { Workload } from "./workload.ts";
import { PASSWORD, tableOf, World } from "../../support/backup_world.ts";

const DEFAULT_SEEDS = `1-${sweepSize({ sample: 1, full: 4 })}`;
const [FIRST_SEED, LAST_SEED] = (Deno.env.get("TRILOG_BACKUP_SEEDS") ?? DEFAULT_SEEDS).split("-")
  .map(Number);
const USERS = ["admin", "alice", "bob", "carol"];
const verifiers = verifiersOf(PASSWORD, () => new Uint8Array(16), MIN_ITERATIONS);

/** Returns the writes that had been acknowledged when the backup began. */
function acknowledged({ sent, transactions, doneJobs }: Workload) {
  return {
    ends: new Map([...sent].map(([name, values]) => [name, Math.max(...values.keys()) + 1])),
    committed: transactions.filter(({ outcome }) => outcome === "committed"),
    doneJobs: [...doneJobs],
  };
}

async function addUsers(world: World): Promise<void> {
  for (const user of USERS) {
    const grant = user === "admin"
      ? { right: "admin", topics: "*" } as const
      : { right: "consume", topics: `${user}*` } as const;
    await world.ask(protocol.addUserMethod, { requestId: user, user, verifiers, grants: [grant] });
    // The new user must reach every server before a client logs in there.
    await world.cluster.run(500);
    if (world.user === null) world.logIn(user);
  }
}

function crashAServer({ cluster: { deployment } }: World, random: Prng): void {
  if (!deployment.machines.every(({ running }) => running)) return;
  deployment.crash(random.pick(deployment.machines), "kill", random.between(100, 1_500));
}

async function backUpUnderLoad(world: World, load: Workload, random: Prng) {
  await world.cluster.run(random.between(3_000, 5_000));
  const before = acknowledged(load);
  let pauses = 1;
  const backup = world.startBackup({
    limits: { fetchBytes: random.pick([1, 500, 5_000]), pageItems: random.between(1, 4) },
    // Compaction and retention continue while the backup is paused.
    onBatch: ({ process }) => {
      if (pauses-- <= 0) return;
      process.pause();
      world.cluster.scheduler.after(3_000, "resume backup", () => process.resume());
    },
  });
  if (random.chance(0.5)) {
    world.cluster.scheduler.after(random.below(100), "crash", () => crashAServer(world, random));
  }
  await world.settle(backup.done);
  await load.stop();
  return { file: backup.file, before };
}

/** Restores a file with random kills, and returns the number of kills. */
async function restoreWithKills(world: World, file: string, random: Prng): Promise<number> {
  const sizes = {
    requestBytes: random.pick([300, 3_000]),
    requestBatches: random.between(2, 9),
    pageSpans: random.between(1, 5),
    pageUsers: random.between(1, 3),
    mergedBytes: random.pick([0, 500]),
  };
  const { cluster } = world;
  for (let kills = 0;; kills += 1) {
    const { process, done } = world.startRestore(file, sizes);
    let isOver = false;
    done.then(() => isOver = true, () => isOver = true);
    await cluster.runTo(cluster.nowMs + random.between(1, 60 + 40 * kills), () => isOver);
    if (isOver) return await done.then(() => kills);
    process.kill();
    if (random.chance(0.15)) crashAServer(world, random);
    await cluster.run(random.below(300));
    const { restoredTopics, users } = cluster.deployment.metadata!;
    const open = [...restoredTopics.values()].filter(({ isOpen }) => isOpen).length;
    assertEquals(open, users.size === 0 ? 0 : restoredTopics.size, "all open with the users");
    if (users.size === 0) continue;
    await cluster.run(3_000);
    world.logIn("admin");
  }
}

/** Compares every partition with the model, and returns the values of transactional messages. */
async function checkMessages(
  world: World,
  load: Workload,
  file: string,
  ends: Map<string, number>,
) {
  const { offsets } = readSummary(file);
  const transactional: string[] = [];
  for (const [topic, { partitions = 1, retentionBytes, options }] of Object.entries(load.topics)) {
    for (let partition = 0; partition < partitions; partition += 1) {
      const name = `${topic}/${partition}`;
      const { start, end } = offsets.get(name)!;
      assert(end >= (ends.get(name) ?? 0), `${name} has all that was acknowledged before`);
      const next = world.jumped(end);
      assertEquals(await world.settle(world.client.offset(topic, partition, "latest")), next, name);
      const { startOffset, values } = await world.read(topic, partition);
      if (retentionBytes === undefined) assertEquals(startOffset, start < end ? start : next, name);
      if (topic !== "expiring" && topic !== "jobs") assertEquals(start, 0, name);
      const model = [...load.sent.get(name) ?? []].sort(([left], [right]) => left - right)
        .filter(([offset]) => offset >= startOffset && offset < end);
      const isTransactional = ([, value]: [number, string]) => /^(t-|copy)/.test(value);
      transactional.push(...[...values].filter(isTransactional).map(([, value]) => value));
      const found = [...values].filter((message) => !isTransactional(message));
      if (protocol.compactionOf(optionList(options)) === null) assertEquals(found, model, name);
      else {
        for (const [offset, value] of found) assertEquals(value, new Map(model).get(offset), name);
        assertEquals(tableOf(values.values()), tableOf(model.map(([, value]) => value)), name);
      }
      const method = protocol.lostOffsetsMethod;
      const lost = world.client.partitionRequest(topic, partition, method, {}, { deadlineMs: 9e3 });
      const jumps = start < end || end === 0 ? [{ from: end, to: next }] : [];
      assertEquals((await world.settle(lost)).ranges, jumps, `${name} reports no other loss`);
    }
  }
  return transactional;
}

function optionList(options: Readonly<Record<string, string>> = {}): protocol.TopicOption[] {
  return Object.entries(options).map(([name, value]) => ({ name, value }));
}

async function checkTransactions(
  world: World,
  load: Workload,
  values: readonly string[],
  committedBefore: Workload["transactions"],
): Promise<void> {
  const found = new Set(values);
  assertEquals(found.size, values.length, "no message is there twice");
  for (const transaction of load.transactions) {
    const count = transaction.values.filter((value) => found.has(value)).length;
    const whole = transaction.values.length;
    const mustBeAbsent = transaction.outcome === "aborted" || transaction.outcome === "open";
    const allowed = committedBefore.includes(transaction)
      ? [whole]
      : mustBeAbsent
      ? [0]
      : [0, whole];
    assert(allowed.includes(count), `${count} messages of ${JSON.stringify(transaction)}`);
  }
  // A group that was at the end of its partition has followed the jump.
  const position = protocol.movedToRange((await world.committed("copier", "input")).offset ?? 0, 0);
  const copies = values.filter((value) => value.startsWith("copy")).sort();
  assertEquals(copies, Array.from({ length: position }, (_, at) => `copy${at}`).sort());
  assert(position > 0 && committedBefore.length > 0, "the load has committed transactions");
}

async function checkJobs(world: World, load: Workload, doneBefore: readonly number[]) {
  const { settings, sharePartitions: [sharePartition] } =
    (await world.settle(saveWork(world.client, "workers")))!;
  assertEquals([settings.retries, settings.leaseMs], [3, 7_000]);
  const spans = sharePartition.jobs.flatMap((span) =>
    Array(protocol.movedToRange(span.count, 0)).fill(span) as typeof span[]
  );
  const { values } = await world.read("jobs");
  for (const [offset, value] of load.sent.get("jobs/0")!) {
    const span = offset < sharePartition.first
      ? { state: "finished", timestampMs: 0 }
      : spans[offset - sharePartition.first];
    const state = span?.state ?? "waiting";
    if (doneBefore.includes(offset)) assertEquals(state, "finished", value);
    if (state === "finished") assert(load.reportedJobs.has(offset), `${value} was never done`);
    else if (span !== undefined) assert(values.has(offset), `the message of ${value} is missing`);
    if (state === "dead") assert(value.endsWith("1"), value);
    const isSettled = doneBefore.some((done) => done > offset);
    if (isSettled && value.endsWith("0")) {
      assert(span.timestampMs > 86_400_000, `${value} is delayed`);
    }
  }
  assert(spans.some(({ timestampMs }) => timestampMs > 0), "the load has delayed or dead jobs");
}

/**
 * Returns the content of a backup, except for its origin and its jumps. For a compacted topic, only
 * each key's last message is included.
 */
function contentOf(file: string) {
  const messages = new Map<string, unknown>();
  const jobs: unknown[] = [];
  const others: unknown[] = [];
  for (const part of restorableParts(readSummary(file))) {
    if (part.kind === "batch") {
      for (const { compression: _, ...record } of recordsOf(part.bytes)) {
        const name = `${part.topic}/${part.partition}/${record.key ?? record.offset}`;
        if (record.value === null) messages.delete(name);
        else messages.set(name, record);
      }
    } else if (part.kind === "work_lane" || part.kind === "work_page") {
      let offset = part.first;
      for (const { count, ...job } of part.jobs) {
        for (let left = protocol.movedToRange(count, 0); left > 0; left -= 1) {
          jobs.push({ offset: offset++, ...job });
        }
      }
    } else if (part.kind === "partition") {
      const [startOffset, endOffset] = [part.startOffset, part.endOffset]
        .map((offset) => protocol.movedToRange(offset, 0));
      others.push(JSON.stringify({ ...part, startOffset, endOffset }));
    } else if (part.kind === "position") {
      others.push(JSON.stringify({ ...part, offset: protocol.movedToRange(part.offset, 0) }));
    } else if (!["cluster", "origin", "end"].includes(part.kind)) others.push(JSON.stringify(part));
  }
  return { messages, jobs, others: others.sort() };
}

for (let seed = FIRST_SEED; seed <= LAST_SEED; seed += 1) {
  Deno.test(`a restored backup equals the model at its cut: seed ${seed}`, async () => {
    const random = new Prng(seed);
    const source = await World.start(seed);
    await addUsers(source);
    const load = new Workload(source, random.fork());
    await load.start();
    await source.commit("streams", "plain", 0, "stream time 17");
    const { file, before } = await backUpUnderLoad(source, load, random);

    const target = await World.start(seed + 1_000_000);
    assert(await restoreWithKills(target, file, random) > 0, "the restore was killed");
    await target.cluster.run(3_000);
    target.logIn("admin");
    const again = await target.backUp();
    const transactional = await checkMessages(target, load, file, before.ends);
    await checkTransactions(target, load, transactional, before.committed);
    await checkJobs(target, load, before.doneJobs);
    const position = await target.committed("streams", "plain");
    assertEquals(position, { offset: 0, metadata: "stream time 17" });
    const metadata = [source, target].map(({ cluster }) => cluster.deployment.metadata!);
    assertEquals(metadata[1].users, metadata[0].users);
    assertEquals(metadata[1].topicOptions, metadata[0].topicOptions);
    const [first, second] = [file, again].map(contentOf);
    // The restored group scans the messages that arrived between its job states and the cut.
    for (const { state, attempts } of second.jobs.splice(first.jobs.length)) {
      assertEquals([state, attempts], ["waiting", 0]);
    }
    assertEquals(second, first);
  });
}
