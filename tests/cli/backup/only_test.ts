/** These tests bring deleted queues back with `restore --only`. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import * as protocol from "../../../lib/protocol/mod.ts";
import { rejectsWith } from "../../support/refusals.ts";
import { ONE_SERVER, World } from "../../support/backup_world.ts";
import { backupFile, jobsPart, topicPart, workGroupPart } from "./files.ts";
import { readSummary } from "../../../lib/cli/backup/restore_summary.ts";
import { selectTopics } from "../../../lib/cli/backup/restore_selection.ts";
import { closedTopicsWarning } from "../../../lib/cli/backup/restore_resumable.ts";
import { countUnfinishedJobs } from "../../../lib/cli/topic/unfinished_jobs.ts";

const MAIL = { only: ["mail"] };

Deno.test("a deleted queue returns paused, with its jobs, ids, schedules and history", async () => {
  for (const deletesGroup of [true, false]) {
    const world = await World.start(1, ONE_SERVER);
    const { client } = world;
    const mail = client.queue("mail", { steps: true, history: true, deadLetters: "dead" });
    const worker = mail.process(() => "sent");
    const done = await world.settle(mail.add("done"));
    await world.settle(done.result().then(() => worker.stop()));
    const waiting = await world.settle(mail.add("waiting", { id: "a" }));
    await world.settle(mail.schedules.set("yearly", { cron: "0 0 1 7 *" }));
    await world.cluster.run(2_000);
    const file = await world.backUp();
    const lost = await world.settle(mail.add("lost"));
    await world.settle(
      deletesGroup ? mail.delete() : client.deleteTopic("mail", { acceptLoss: true }),
    );

    await world.interruptRestore(file, protocol.setScheduleMethod.name, MAIL);
    const ran = [];
    const restarted = world.newProgram().client.queue("mail", { steps: true, history: true });
    restarted.process((job) => ran.push(job.data));
    await world.cluster.run(2_000);
    assertMatch(
      (await world.restore(file, MAIL)).join(),
      deletesGroup ? /^$/ : /history of mail is not restored/,
    );
    await world.cluster.run(10_000);
    assertEquals(ran, []);
    assertEquals((await world.settle(mail.add("again", { id: "a" }))).address, waiting.address);
    const added = await world.settle(mail.add("new"));
    assert(added.address !== lost.address);
    assertEquals(await world.settle(restarted.job(done.address).result()), "sent");
    assertEquals((await world.settle(mail.search({ state: "done" }))).jobs.length, 1);
    assertEquals((await world.settle(mail.schedules.list())).length, 1);
    await world.settle(mail.resume());
    await world.cluster.run(5_000);
    assertEquals(ran.sort(), ["new", "waiting"]);
  }
});

Deno.test("the topics of an interrupted restore are named, and can be deleted without its file", async () => {
  const world = await World.start(5, ONE_SERVER);
  const { client } = world;
  const mail = client.queue("mail");
  await world.settle(mail.add(1).then(() => mail.schedules.set("yearly", { cron: "0 0 1 7 *" })));
  const [earlier, later] = [await world.backUp(), await world.backUp()];
  await world.settle(mail.delete());
  await world.interruptRestore(later, protocol.setScheduleMethod.name, MAIL);
  assertMatch(
    await world.settle(closedTopicsWarning(client)),
    /keeps mail, mail.history and mail.history.logs closed/,
  );
  for (const topic of ["mail", "mail.history", "mail.history.logs"]) {
    await world.settle(client.deleteTopic(topic, { acceptLoss: true }));
  }
  assertEquals(await world.settle(closedTopicsWarning(client)), null);
  await world.restore(earlier, MAIL);
  assertEquals((await world.settle(mail.counts())).ready, 1);
});

Deno.test("it leaves other queues, keys and the routine alone, and reuses no address when repeated", async () => {
  const world = await World.start(2, ONE_SERVER);
  const { client } = world;
  const [mail, orders] = ["mail", "orders"].map((name) => client.queue(name, { partitions: 1 }));
  await world.ask(protocol.setBackupRoutineMethod, { requestId: "on", everyMs: 900_000 });
  await world.settle(Promise.all([mail.add(1), orders.add(1), client.kv.set("key", "old")]));
  const file = await world.backUp();
  await world.ask(protocol.setBackupRoutineMethod, { requestId: "off", everyMs: null });
  await world.settle(Promise.all([orders.add(2), client.kv.set("key", "new", { ttlMs: 600_000 })]));
  const others = async () => [
    await world.settle(client.kv.get("key")),
    await world.settle(client.offset("orders", 0, "latest")),
    (await world.settle(client.jobs("orders").describe())).settings,
    await world.ask(protocol.backupRoutineMethod, {}),
    await world.ask(protocol.originMethod, { topic: "mail" }),
  ];
  const before = await others();
  const addresses = new Set();
  for (const _ of [1, 2]) {
    await world.settle(mail.delete());
    await world.restore(file, MAIL);
    addresses.add((await world.settle(mail.add(2))).address);
  }
  assertEquals([await others(), addresses.size], [before, 2]);
});

Deno.test("a refusal names the obstacle and changes nothing, and a whole family can return", async () => {
  const world = await World.start(3, ONE_SERVER);
  const { client, cluster: { deployment } } = world;
  const [albums, photos, mail] = ["albums", "photos", "mail"].map((name) =>
    client.queue(name, { steps: true })
  );
  const handler = async (job) => (await job.children("resize", [photos.child(1)]))[0].result;
  const worker = albums.process(handler);
  const [album] = await world.settle(Promise.all([albums.add(1), mail.add(1)]));
  await world.cluster.run(3_000);
  await world.settle(worker.stop());
  const file = await world.backUp();
  for (const queue of [albums, photos]) await world.settle(queue.delete());
  const state = () => [[...deployment.metadata.topics.keys()], deployment.metadata.offsetRange];
  const before = state();
  for (
    const [only, code, text] of [
      [["albums", "photos", "mail"], "topic_exists", "stop the programs that add to it"],
      [["male"], "no_such_topic", "It has albums, albums.history, albums.history.logs, mail, "],
      [["male"], "no_such_topic", "from before the deletion; this one was taken at 20"],
      [["mail"], "topic_exists", "deletes a queue's history too"],
      [["albums"], "invalid_argument", "jobs of albums have children in photos"],
      [["mail"], "topic_exists", "`trilog topic delete mail --bootstrap "],
      [["albums"], "invalid_argument", "`trilog cluster restore FILE --only albums,photos`"],
      [["photos"], "invalid_argument", "jobs of albums have children in photos"],
    ]
  ) await rejectsWith(code, () => world.restore(file, { only }), text);
  assertEquals(state(), before);
  await world.restore(file, { only: ["albums", "photos"] });
  albums.process(handler);
  photos.process(() => "small");
  await world.settle(Promise.all([albums.resume(), photos.resume()]));
  assertEquals(await world.settle(albums.job(album.address).result()), "small");
});

Deno.test("unsent messages from or for the selected queues are refused", async () => {
  const message = {
    key: null,
    value: null,
    headers: [],

    child: null,
  };
  const page = { ...protocol.EMPTY_STEPS, group: "a", topic: "b", number: 0, messages: [message] };
  const summary = readSummary(
    backupFile(topicPart("a"), topicPart("b"), workGroupPart("a"), jobsPart("a", "a", 0, []), {
      kind: "work_steps",
      page,
    }),
  );
  const select = (...only) => Promise.try(selectTopics, summary, only, new Set());
  for (const name of ["a", "b"]) {
    await rejectsWith("invalid_argument", () => select(name), "a has unsent messages for b");
  }
  assertEquals((await select("a", "b")).topics.length, 2);
});

Deno.test("a group that also reads another topic keeps running, and keeps its progress there", async () => {
  const world = await World.start(4, ONE_SERVER);
  const { client } = world;
  for (const topic of ["mail", "texts"]) {
    await world.createTopic(topic);
    await world.produce(topic, "job");
  }
  const group = client.jobs("senders");
  await world.settle(group.configure({ topics: ["mail", "texts"] }));
  const file = await world.backUp();
  await world.settle(
    group.cancel({ state: "ready" }).then(() => client.deleteTopic("mail", { acceptLoss: true })),
  );
  assertMatch((await world.restore(file, MAIL)).join(), /senders is not paused/);
  assertEquals(
    (await world.settle(client.work(["mail", "texts"], { group: "senders" }).next())).topic,
    "mail",
  );
  assertEquals((await world.settle(group.counts())).ready, 0);
});

Deno.test("the refusal for a recreated queue counts the jobs that its deletion would destroy", async () => {
  const world = await World.start(5, ONE_SERVER);
  const { client } = world;
  const mail = client.queue("mail");
  await world.settle(mail.add("old"));
  const file = await world.backUp();
  await world.settle(client.deleteTopic("mail", { acceptLoss: true }));
  const missing = await world.settle(client.topic("mail").catch(({ message }) => message));
  assertMatch(
    missing,
    /createTopic\("mail"\), and for a queue set untilDone.*restore FILE --only mail` instead/,
  );
  await world.settle(Promise.all([mail.add("now"), mail.add("later", { delayMs: 60_000 })]));
  await world.settle(client.queue("other").add("not counted"));
  const refusal = await world.restore(file, MAIL).catch(({ message }) => message);
  assertMatch(refusal, /would destroy 2 unfinished jobs\..*#bring-back-a-deleted-queue/);

  await world.settle(client.createTopic("unclaimed", { untilDone: true }));
  await world.createTopic("stream");
  for (const topic of ["unclaimed", "stream"]) await world.produce(topic, "a", "b", "c");
  const count = () => world.settle(countUnfinishedJobs(client, ["unclaimed", "stream"]));
  assertEquals(await count(), { unfinished: 3, dead: 0 });
  world.cluster.deployment.brokers[0].keepDown("kill");
  assert("failure" in await count());
});
