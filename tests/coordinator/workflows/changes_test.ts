/** These tests change the code, the queues or the cluster while jobs with steps are unfinished. */

import { assertEquals } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { resetWork } from "../../../lib/client/jobs/work_groups.ts";
import { GroupMachine } from "../../../lib/coordinator/machine.ts";
import { emptyRecord } from "../../../lib/coordinator/workflows/job_record.ts";
import { MAX_FINISHED_SIGNALS } from "../../../lib/coordinator/workflows/record_table.ts";
import { COORDINATOR_TOPIC } from "../../../lib/protocol/mod.ts";
import { failure, scenario, schema } from "../jobs/results/scenario.ts";
import { untilState } from "./observations.ts";
import { addWithoutVersion } from "./earlier_release.ts";

const QUIET = { onError() {} };

Deno.test("a signal that has finished its job succeeds when it is repeated at the next leader", () =>
  scenario(async ({ world, client, coordinatorOf }) => {
    const queue = client.queue("q", { steps: true });
    const worker = queue.process(async (job) => (await job.waitFor("go")).value);
    const job = await queue.add(1);
    const send = client.partitionRequest.bind(client);
    client.partitionRequest = async (...request) => {
      if (request[2].name !== "groups.signal_job") return await send(...request);
      client.partitionRequest = send;
      await send(...request);
      assertEquals(await job.result(), 5);
      world.cluster.deployment.crash(coordinatorOf("q"), "kill", 60_000);
      return await send(...request);
    };
    assertEquals(await job.signal("go", 5), true);
    await failure(job.signal("go", 6), "job_finished");
    await worker.stop();
  }));

/** Fails the next attempt to send a signal, and returns the function that delivers it late. */
function delayNextSignal(client) {
  const askLeader = client.askLeader.bind(client);
  let delayed;
  client.askLeader = (...request) => {
    if (request[1].name !== "groups.signal_job" || delayed) return askLeader(...request);
    delayed = request;
    return Promise.reject(new TrilogError("connection_closed", "Cannot send: it was reset"));
  };
  return () => askLeader(...delayed);
}

Deno.test("a second signal is stored once, although its first attempt arrives after a wait has consumed it", () =>
  scenario(async ({ client }) => {
    const queue = client.queue("q", { steps: true });
    const job = await queue.add(0);
    await job.signal("go", 1);
    const deliver = delayNextSignal(client);
    assertEquals(await job.signal("go", 2), true);
    const worker = queue.process(async (job) => [
      (await job.waitFor("go")).value,
      (await job.waitFor("again", { signals: ["go"] })).value,
      (await job.waitFor("last", { signals: ["go"] })).value,
    ]);
    await untilState(job, "suspended");
    await deliver();
    await job.signal("go", 3);
    assertEquals(await job.result(), [1, 2, 3]);
    await worker.stop();
  }));

Deno.test("a wake signal whose delayed attempt may still be stored is not reported as a duplicate", () =>
  scenario(async ({ client }) => {
    const job = await client.queue("q").add(0);
    assertEquals([await job.signal("trilog-wake"), await job.signal("trilog-wake")], [true, false]);
    const deliver = delayNextSignal(client);
    await failure(job.signal("trilog-wake"), "outcome_unknown");
    await deliver();
  }));

Deno.test("a signal whose delayed attempt may still find its job has an unknown outcome", () =>
  scenario(async ({ client }) => {
    const queue = client.queue("q", { steps: true });
    const worker = queue.process(async (job) => (await job.waitFor("go")).value);
    await (await queue.add(0)).signal("go");
    const deliver = delayNextSignal(client);
    const early = queue.job({ id: "late" });
    await failure(early.signal("go", 5), "outcome_unknown");
    await failure(early.signal("go", 6), "no_such_job");
    const job = await queue.add(1, { id: "late" });
    await untilState(job, "suspended");
    await deliver();
    assertEquals(await job.result(), 5);
    await worker.stop();
  }));

Deno.test("the signal requests of finished jobs are bounded, and keep their order in a snapshot", () => {
  const [machine, copy] = [new GroupMachine(), new GroupMachine()];
  const finish = ({ records }, offset) =>
    records.finish({ ...emptyRecord(1, offset), signalRequests: ["id"] });
  for (let offset = 0; offset < MAX_FINISHED_SIGNALS; offset += 1) finish(machine, offset);
  copy.restore(machine.snapshot());
  assertEquals(copy.checksum(), machine.checksum());
  finish(copy, MAX_FINISHED_SIGNALS);
  assertEquals([0, 1].map((offset) => copy.records.hasSignalRequest(1, offset, "id")), [
    false,
    true,
  ]);
});

Deno.test("a reset does not discard the signal of a job that has not started", () =>
  scenario(async ({ client }) => {
    const job = await client.queue("q", { steps: true }).add(1);
    await job.signal("go");
    const [{ raftGroupId }] = (await client.topic("q")).partitions;
    const partition = { topic: "q", partition: 0, raftGroupId, offset: 0 };
    await failure(resetWork(client, "q", [partition]), "group_not_empty", "signals of 1");
  }));

Deno.test("each child's result gets the validator of its own queue after its list has changed", () =>
  scenario(async ({ client }) => {
    const [numbers, texts] = ["number", "string"].map((type) => {
      const output = schema((value) =>
        value.constructor.name.toLowerCase() === type ? type : undefined
      );
      return client.queue(type, { steps: true, output });
    });
    const parents = client.queue("parents", { steps: true, retries: 0 });
    const children = [numbers.child(0), texts.child(0), texts.child(0)];
    const workers = [parents.process((job) => job.children("all", children), QUIET)];
    const parent = await parents.add(0);
    await untilState(parent, "suspended");
    children.reverse().shift();
    workers.push(numbers.process(() => 1), texts.process(() => "one"));
    const results = (await parent.result()).map(({ result }) => result);
    assertEquals(results, ["number", "string", "string"]);
    await Promise.all(workers.map((worker) => worker.stop()));
  }));

Deno.test("a worker creates the queue of its children again after another program has deleted it", () =>
  scenario(async ({ client, wait }) => {
    const parents = client.queue("parents", { steps: true, retries: 0 });
    const parts = client.queue("parts", { steps: true });
    const worker = parents.process(
      async (job) => (await job.children("all", [parts.child(0)]))[0].state,
      QUIET,
    );
    const first = await parents.add(0);
    await wait(1_000);
    await client.queue("parts").delete();
    assertEquals(await first.result(), "lost");
    await wait(5_000);
    const second = await parents.add(0);
    await untilState(second, "suspended");
    const other = parts.process(() => {});
    assertEquals(await second.result(), "done");
    await Promise.all([worker.stop(), other.stop()]);
  }));

for (const down of [2, 3]) {
  Deno.test(`a compacted topic gets no message without a key while ${down} managers are down`, () =>
    scenario(async ({ world: { cluster: { deployment } }, client, coordinatorOf, wait }) => {
      const queue = client.queue("q", { steps: true, retries: 0 });
      await client.createTopic("table", { compact: true });
      const worker = queue.process((job) => job.send("table", "value", job.data), QUIET);
      await worker.ready;
      if (down === 3) await (await queue.add({ key: "k" })).result();
      else await coordinatorOf("q").broker.coordinators.options.client.topic("table");
      const keyless = await queue.add({}, { delayMs: 6_000 });
      await wait(500);
      for (const one of deployment.managers.slice(0, down)) deployment.crash(one, "kill", 60_000);
      await failure(keyless.result(), "job_failed", "a message has no key");
      await worker.stop();
    }));
}

Deno.test("the internal topic cannot be a topic of outcomes, which would block the outbox", () =>
  scenario(async ({ client }) => {
    const queue = client.queue("q", { steps: true });
    await failure(queue.configure({ outcomes: COORDINATOR_TOPIC }), "invalid_argument", "internal");
  }));

Deno.test("a signal that a deployment has added to a wait wakes a job that is already suspended", () =>
  scenario(async ({ client, wait }) => {
    const queue = client.queue("q", { steps: true });
    const signals = ["approved"];
    let runs = 0;
    const worker = queue.process((job) => (runs += 1) && job.waitFor("review", { signals }));
    const job = await queue.add(0);
    await untilState(job, "suspended");
    for (const value of [1, 2]) {
      assertEquals(await job.signal("other", value), true);
      await wait(500);
    }
    const runsBefore = runs;
    signals.push("refused");
    await job.signal("refused", 1);
    assertEquals(await job.result({ timeoutMs: 5_000 }), { name: "refused", value: 1 });
    assertEquals(runsBefore, 2);
    await worker.stop();
  }));

Deno.test("a save that arrives again after a later one does not move the cursor back", () =>
  scenario(async ({ client }) => {
    const queue = client.queue("q", { steps: true });
    const [added] = await addWithoutVersion(client, queue, [0]);
    const send = client.partitionRequest.bind(client);
    let first;
    client.partitionRequest = (...request) => {
      if (request[3].steps?.[0].kind === "cursor") first ??= request;
      return send(...request);
    };
    const worker = queue.process(async (job) => {
      const page = job.saved("page");
      if (page === 3) return "kept";
      if (page === 1) return "moved back";
      // The numbers start again in each delivery.
      for (const next of page === undefined ? [1, 2] : [3]) await job.save("page", next);
      await send(...first);
      await job.sleep(`after ${page}`, 100);
    });
    assertEquals(await added.result(), "kept");
    await worker.stop();
  }));

Deno.test("the internal topic cannot take dead letters", () =>
  scenario(async ({ client }) => {
    const configured = client.queue("q").configure({ deadLetters: COORDINATOR_TOPIC });
    await failure(configured, "invalid_argument", "internal");
  }));

for (const isRecreated of [false, true]) {
  const how = isRecreated ? "deleted and created again" : "deleted";
  Deno.test(`no caller and no parent waits for ever for a queue that is ${how}`, () =>
    scenario(async ({ world, client, wait }) => {
      const [parents, children] = ["p", "c"].map((name) => client.queue(name, { steps: true }));
      const worker = parents.process(async (job) =>
        (await job.children("all", [children.child(1), children.child(2, { delayMs: 1e9 })]))
          .map(({ state }) => state)
      );
      const parent = await parents.add(1);
      await untilState(parent, "suspended");
      const added = await children.add(3, { id: "three" });
      const forEver = { timeoutMs: Infinity };
      const waits = [added, children.job(added.address), children.job({ id: "three" })]
        .flatMap((job) => [job.result(forEver), Array.fromAsync(job.watch(forEver))])
        .map((waiting) => failure(waiting, "no_such_job"));
      await wait(1_000);
      const other = world.newProgram().client.queue("c");
      await other.delete();
      if (isRecreated) await other.addMany([4, 5, 6].map((data) => ({ data })));
      await Promise.all(waits);
      assertEquals(await parent.result({ timeoutMs: 5_000 }), ["lost", "lost"]);
      await worker.stop();
    }));
}

Deno.test("a repeated poll does not turn to the job at the same address of a new queue", () =>
  scenario(async ({ world, client, wait }) => {
    const other = world.newProgram().client.queue("q");
    const { address } = await other.add(1);
    const send = client.partitionRequest.bind(client);
    let recreated;
    client.partitionRequest = async (...request) => {
      const first = send(...request);
      await Promise.allSettled([first]);
      return await (recreated?.then(() => send(...request)) ?? first);
    };
    const waiting = client.queue("q").job(address).result({ timeoutMs: 10_000 });
    const replace = () => recreated = other.delete().then(() => other.add(2));
    await Promise.all([failure(waiting, "no_such_job"), wait(1_000).then(replace)]);
  }));

Deno.test("a step counts once towards the limits if its repetition shares its round", () =>
  scenario(async ({ client }) => {
    const queue = client.queue("q", { steps: true });
    const send = client.partitionRequest.bind(client);
    client.partitionRequest = async (topic, partition, method, request, ...others) => {
      const isStep = method.name === "groups.store_steps";
      const sent = isStep ? { ...request, steps: [...request.steps, ...request.steps] } : request;
      const response = await send(topic, partition, method, sent, ...others);
      return isStep ? { steps: response.steps.slice(0, request.steps.length) } : response;
    };
    const worker = queue.process(async (job) => {
      for (let at = 0; at < 8; at += 1) await job.step(`${at}`, () => "x".repeat(60_000));
      return "stored";
    });
    assertEquals(await (await queue.add(1)).result(), "stored");
    await worker.stop();
  }));

Deno.test("a deletion that a new worker interrupts has an unknown outcome", () =>
  scenario(async ({ client, wait }) => {
    const queue = client.queue("q", { steps: true });
    await queue.add(1);
    const request = client.managers.request.bind(client.managers);
    let worker;
    client.managers.request = async (method, fields, ...rest) => {
      const response = await request(method, fields, ...rest);
      if (!/delete/.test(method.name) || fields.name !== "q") return response;
      await wait(1_000);
      worker = queue.process(() => {});
      while ((await client.jobs("q").describe()).workers.length === 0) await wait(100);
      return response;
    };
    await failure(queue.delete(), "outcome_unknown", "its jobs are deleted");
    await worker.stop();
  }));
