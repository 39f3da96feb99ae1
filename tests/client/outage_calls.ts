/**
 * This module lists every asynchronous call of the library with the seconds within which it must end in
 * an outage: first by default, and then with the client's `timeoutMs` at two seconds. A last backoff
 * or read adds a second to some.
 */

import { Client, StoreClient } from "../../lib/client/mod.ts";

export const WAITS = Infinity;
const YEARLY = { cron: "0 0 1 1 *" };
const SECOND = { timeoutMs: 1_000 };
const JOB = "mail/0/0";

const first = (iterable) => iterable[Symbol.asyncIterator]().next();

/** The calls that queues and work groups share. */
function managing(owner: string, target) {
  const calls = {
    describe: [],
    counts: [],
    keys: [],
    statistics: [],
    list: [],
    search: [],
    results: [],
    get: [JOB],
    retry: [JOB],
    cancel: [JOB],
    configure: [{ retries: 1 }],
    pause: [],
    resume: [],
  };
  return Object.entries(calls).map((
    [name, given],
  ) => [`${owner}.${name}`, 15, 2, () => target[name](...given)]);
}

/** Returns the calls that need no earlier response. Each rejects, unless it `WAITS`. */
export function failingCalls({ client, options, queue, event, subscription }) {
  const { kv } = client;
  const { bootstrap: nodes, timeoutMs: _, warn: _warn, ...environment } = options;
  const store = StoreClient.unconnected({ nodes, ...environment });
  const [handle, schedules] = [queue.job(JOB), client.schedules("mail")];
  const worker = () => client.work("mail", { group: "other" });
  const consumer = () => client.consumer("readers", ["mail"]);
  const reader = () => client.reader("mail", 0, { from: 0 });
  const produce = (transaction) => transaction.produce("mail", { value: "a" });
  return [
    ["Client.connect", 5, 2, () => Client.connect(options)],
    ["Client.enqueue", 121, 2, () => client.enqueue("mail", 1)],
    ["Client.enqueue with an id", 30, 2, () => client.enqueue("mail", 1, { id: "a" })],
    ["Queue.add", 121, 2, () => queue.add(1)],
    ["Queue.add with an id", 30, 2, () => queue.add(1, { id: "b" })],
    ["Queue.addMany", 30, 2, () => queue.addMany([{ data: 1 }, { data: 2, id: "c" }])],
    ["EventTopic.publish", 121, 2, () => event.publish(1)],
    ["EventTopic.create", 15, 2, () => event.create()],
    ["Subscription.create", 15, 2, () => subscription.create()],
    ["Subscription.delete", 15, 2, () => subscription.delete()],
    ["Queue.delete", 5, 2, () => queue.delete()],
    ["BaseQueue.rerun", 15, 2, () => queue.rerun(JOB)],
    ["BaseQueue.rerun with a filter", 15, 2, () => queue.rerun({ state: "dead" })],
    ["BaseQueue.rerun with a timeout", 1, 1, () => queue.rerun(JOB, SECOND)],
    ["BaseQueue.rerun with both", 1, 1, () => queue.rerun({ state: "dead" }, SECOND)],
    ["Schedules.runNow with a timeout", 1, 1, () => schedules.runNow("s", SECOND)],
    ["Schedules.runNow of a queue", 1, 1, () => queue.schedules.runNow("s", SECOND)],
    ["Client.enqueue with a timeout", 1, 1, () => client.enqueue("mail", 1, SECOND)],
    ["EventTopic.publish with a timeout", 1, 1, () => event.publish(1, SECOND)],
    ...managing("BaseQueue", queue),
    ...managing("JobGroup", client.jobs("mail")),
    ["JobGroup.delete", 5, 2, () => client.jobs("mail").delete()],
    ["Client.createTopic", 15, 2, () => client.createTopic("new")],
    ["Client.alterTopic", 15, 2, () => client.alterTopic("mail", { retentionMs: 0 })],
    ["Client.deleteTopic", 15, 2, () => client.deleteTopic("mail")],
    ["Client.listTopics", 15, 2, () => client.listTopics()],
    ["Client.jobGroups", 5, 2, () => client.jobGroups()],
    ["Client.searchJobs", 5, 2, () => client.searchJobs()],
    ["Client.offset", 5, 2, () => client.offset("mail", 0, "latest")],
    ["JobHandle.status", 5, 2, () => handle.status()],
    ["JobHandle.result", 61, 61, () => handle.result()],
    ["JobHandle.result with a timeout", 2, 2, () => handle.result({ timeoutMs: 1_000 })],
    ["JobHandle.watch", 2, 2, () => first(handle.watch({ timeoutMs: 1_000 }))],
    ["JobHandle.signal", 15, 2, () => handle.signal("go")],
    ["JobHandle.timeline", 5, 2, () => handle.timeline()],
    ["JobHandle.history", 5, 2, () => handle.history()],
    ["JobHandle.stepValue", 5, 2, () => handle.stepValue("a")],
    ["QueueSchedules.get", 15, 2, () => queue.schedules.get("s")],
    ["QueueSchedules.list", 15, 2, () => queue.schedules.list()],
    ["Schedules.pause", 15, 2, () => schedules.pause("s")],
    ["Schedules.resume", 15, 2, () => schedules.resume("s")],
    ["QueueSchedules.set", 15, 2, () => queue.schedules.set("s", { ...YEARLY, data: 1 })],
    ["Schedules.set", 15, 2, () => schedules.set("s", { ...YEARLY, value: "a" })],
    ["Schedules.get", 15, 2, () => schedules.get("s")],
    ["Schedules.list", 15, 2, () => schedules.list()],
    ["Schedules.runNow", 15, 2, () => schedules.runNow("s")],
    ["Schedules.delete", 15, 2, () => schedules.delete("s")],
    ["KeyValueStore.get", 10, 2, () => kv.get("k")],
    ["KeyValueStore.set", 10, 2, () => kv.set("k", "v")],
    ["KeyValueStore.delete", 10, 2, () => kv.delete("k")],
    ["KeyValueStore.renew", 10, 2, () => kv.renew("k", { ttlMs: 9_000 })],
    ["KeyValueStore.list", 10, 2, () => kv.list()],
    ["KeyValueStore.changes", 10, 2, () => kv.changes("", { after: 0 })],
    ["KeyValueStore.revision", 10, 2, () => kv.revision()],
    ["KeyValueStore.newRequestId", 10, 2, () => kv.newRequestId()],
    ["KeyValueStore.watch", WAITS, WAITS, () => first(kv.watch())],
    ["Client.lock", 10, 10, () => client.lock("l", { waitMs: 1_000 })],
    ["Client.lockHolder", 10, 2, () => client.lockHolder("l")],
    ["Client.watchLock", WAITS, WAITS, () => first(client.watchLock("l"))],
    ["StoreClient.connect", 5, 5, () => StoreClient.connect({ nodes, ...environment })],
    ["StoreClient.lock", 10, 10, () => store.lock("l", { waitMs: 1_000 })],
    ["StoreClient.lockHolder", 10, 10, () => store.lockHolder("l")],
    ["StoreClient.watchLock", WAITS, WAITS, () => first(store.watchLock("l"))],
    ["Producer.send", 121, 121, () => client.producer().send("mail", { value: "a" })],
    [
      "Producer.send with a timeout",
      2,
      2,
      () => client.producer({ deliveryMs: 1_000 }).send("mail", { value: "a" }),
    ],
    ["Producer.prepare", 8, 8, () => client.producer().prepare("unknown")],
    ["Client.transaction", 30, 30, () => client.transaction(produce)],
    ["PartitionReader.next", 31, 31, () => reader().next()],
    ["PartitionReader[Symbol.asyncIterator]", 31, 31, () => first(reader())],
    ["Consumer.each", WAITS, WAITS, () => consumer().each(() => {})],
    ["Consumer.next", WAITS, WAITS, () => consumer().next()],
    ["Consumer.nextBatch", WAITS, WAITS, () => consumer().nextBatch()],
    ["Consumer.batches", WAITS, WAITS, () => first(consumer().batches())],
    ["Consumer[Symbol.asyncIterator]", WAITS, WAITS, () => first(consumer())],
    ["Worker.next", WAITS, WAITS, () => worker().next()],
    ["Worker.nextBatch", WAITS, WAITS, () => worker().nextBatch(2)],
    ["Worker[Symbol.asyncIterator]", WAITS, WAITS, () => first(worker())],
  ];
}

/** Returns the calls of objects that were at work when the outage began. They may also resolve. */
export async function interruptedCalls({ client, queue }) {
  const steps = client.queue("steps");
  const running = async (source = steps) => {
    const { promise, resolve } = Promise.withResolvers();
    await source.add(1);
    const handler = (job) => new Promise(() => resolve(job));
    const processor = source.process(handler, { onError() {} });
    return { processor, job: await promise };
  };
  const versioned = () => running(client.workflow("plans", { version: 1, history: false }));
  const taken = async () => {
    const worker = client.work("mail", { group: client.newRequestId(), from: "earliest" });
    return { worker, job: await worker.next() };
  };
  const consuming = async () => {
    const consumer = client.consumer(client.newRequestId(), ["mail"], { from: "earliest" });
    await consumer.next();
    return consumer;
  };
  const filled = () => {
    const producer = client.producer({ deliveryMs: 1_000, bufferBytes: 1 });
    producer.send("mail", { value: "a" }).catch(() => {});
    return producer;
  };
  const relay = () => {
    const rows = [{ id: "0".repeat(32), options: null, age: 0, data: "1" }];
    const query = (sql) => sql.includes(" AS age") ? rows : [];
    return client.relay({ queues: [queue], dialect: "sqlite", query, onError() {} });
  };
  const opened = () =>
    new Promise((resolve) => {
      const ended = client.transaction((transaction) =>
        new Promise((finish) => resolve({ transaction, finish, ended }))
      );
    });
  const nothing = () => {};
  const rows = [
    ["QueueJob.step", WAITS, running, ({ job }) => job.step("a", () => 1)],
    ["QueueJob.save", WAITS, running, ({ job }) => job.step("b", () => job.save("a", 1))],
    ["QueueJob.sleep", WAITS, running, ({ job }) => job.sleep("a", 1)],
    ["QueueJob.sleepUntil", WAITS, running, ({ job }) => job.sleepUntil("a", new Date(4e12))],
    ["QueueJob.waitFor", WAITS, running, ({ job }) => job.waitFor("a")],
    ["QueueJob.children", WAITS, running, ({ job }) => job.children("a", [steps.child(1)])],
    ["QueueJob.restart", WAITS, versioned, ({ job }) => job.restart(2)],
    ["QueueJob.retry", WAITS, running, ({ job }) => job.retry()],
    ["QueueJob.release", WAITS, running, ({ job }) => job.release()],
    ["JobProcessor.stop", 16, running, ({ processor }) => processor.stop({ graceMs: 0 })],
    ["Job.done", WAITS, taken, ({ job }) => job.done()],
    ["Job.retry", WAITS, taken, ({ job }) => job.retry()],
    ["Job.release", WAITS, taken, ({ job }) => job.release()],
    ["Job.reject", WAITS, taken, ({ job }) => job.reject()],
    ["Worker.stop", 16, taken, ({ worker }) => worker.stop()],
    ["Consumer.commit", 6, consuming, (consumer) => consumer.commit()],
    ["Consumer.stop", 16, consuming, (consumer) => consumer.stop()],
    ["Producer.ready", 2, nothing, () => filled().ready()],
    ["Producer.flush", 2, nothing, () => filled().flush()],
    ["Producer.stop", 2, nothing, () => filled().stop()],
    ["Relay.flush", 60, nothing, () => relay().flush()],
    ["Relay.stop", 30, nothing, () => relay().stop()],
    ["Transaction.produce", 60, opened, ({ transaction, finish, ended }) => {
      finish(transaction.produce("mail", { value: "a" }));
      return ended;
    }],
    ["Lock.release", 10, () => client.lock("held"), (lock) => lock.release()],
  ];
  const calls = [];
  for (const [name, seconds, prepare, call] of rows) {
    const prepared = await prepare();
    calls.push([name, seconds, seconds, () => call(prepared)]);
  }
  return calls;
}
