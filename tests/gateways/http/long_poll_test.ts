/** These tests check how long a request for jobs waits, and what happens if its client leaves. */

import { assert, assertEquals } from "@std/assert";
import { type Fields, RestWorld, SEND, WORK } from "./rest_world.ts";

const TAKE = `POST ${WORK}/take`;

const attemptsOf = (jobs: Fields[]) => jobs.map(({ message, attempt }) => `${message} ${attempt}`);

Deno.test("an abandoned long poll takes no job, and its worker leaves the group", () =>
  RestWorld.run({}, async (world) => {
    await world.take();
    const client = new AbortController();
    const polls = [1, 2, 3].map(() =>
      world.ask(TAKE, { wait_seconds: 20 }, { signal: client.signal })
    );
    await world.sleep(500);
    assertEquals((await world.ok("GET /groups/senders")).workers.length, 3);
    client.abort();
    await world.sleep(100);
    assertEquals((await world.ok("GET /groups/senders")).workers, []);
    await world.ok(SEND, { text: "one" });
    assertEquals(attemptsOf(await world.take()), ["one 1"]);
    for (const poll of polls) assertEquals((await poll).code, "cancelled");
  }));

Deno.test("a poll that has ended does not bring back a deleted group", () =>
  RestWorld.run({}, async (world) => {
    for (const isAbandoned of [false, true]) {
      await world.take();
      const client = new AbortController();
      if (isAbandoned) {
        void world.ask(TAKE, { wait_seconds: 20 }, { signal: client.signal });
        await world.sleep(100).then(() => client.abort());
        await world.sleep(100);
      }
      await world.ok("DELETE /groups/senders");
      await world.sleep(5_000);
      assertEquals(await world.refusal("GET /groups/senders"), "404 no_such_group");
    }
  }));

Deno.test("a job that is on its way to a client that disconnects is released", () =>
  RestWorld.run({}, async (world) => {
    await world.take();
    let abandoned = 0;
    // The client disconnects at each moment between sending the job and its delivery.
    for (let afterMs = 0; afterMs < 24; afterMs += 1) {
      const client = new AbortController();
      const poll = world.ask(TAKE, { wait_seconds: 20 }, { signal: client.signal });
      await world.sleep(100);
      const sent = world.ok(SEND, { text: `m${afterMs}` });
      await world.sleep(afterMs);
      const wasAnswered = await Promise.race([poll.then(() => true), world.sleep(0)]);
      client.abort();
      await sent;
      if (!wasAnswered) assertEquals((await poll).code, "cancelled");
      const jobs = wasAnswered ? (await poll).jobs : await world.take();
      assertEquals(attemptsOf(jobs), [`m${afterMs} 1`]);
      await world.ok(`POST ${WORK}/done`, { job: jobs[0].job });
      abandoned += wasAnswered ? 0 : 1;
    }
    assert(abandoned > 0 && abandoned < 24, `${abandoned} polls were abandoned in time`);
  }));

Deno.test("a long poll lasts 20 seconds at most, and accepts any upper bounds", () =>
  RestWorld.run({}, async (world) => {
    await world.take();
    const secondsOf = async (parameters: object) => {
      const startMs = world.cluster.nowMs;
      assertEquals((await world.ok(TAKE, parameters)).jobs, []);
      return Math.floor((world.cluster.nowMs - startMs) / 1_000);
    };
    const huge = Number.MAX_SAFE_INTEGER;
    assertEquals(await secondsOf({}), 0);
    assertEquals(await secondsOf({ wait_seconds: "7" }), 7);
    assertEquals(await secondsOf({ wait_seconds: huge, max: huge }), 20);
    assertEquals(await secondsOf({ wait_seconds: 20, max: 0 }), 0);
  }));

Deno.test("a long poll outlasts a failover of the coordinator, and gets a job that is due late", () =>
  RestWorld.run({}, async (world) => {
    await world.ok(SEND, { text: "one" });
    const [{ job }] = await world.take();
    await world.ok(`POST ${WORK}/release`, { job, pause_seconds: 10.5 });
    const poll = world.ok(TAKE, { wait_seconds: 20 });
    await world.sleep(6_000);
    world.killCoordinator();
    assertEquals(attemptsOf((await poll).jobs), ["one 1"]);
  }));

Deno.test("a stopping server answers its long polls within its grace period", () =>
  RestWorld.run({}, async (world) => {
    await world.take();
    const stopMs = world.cluster.nowMs + 3_100;
    const isServerStopping = () => world.cluster.nowMs >= stopMs;
    const { http, jobs } = await world.ask(TAKE, { wait_seconds: 20 }, { isServerStopping });
    assertEquals([http, jobs], [200, []]);
    assert(world.cluster.nowMs < stopMs + 2_000);
  }));
