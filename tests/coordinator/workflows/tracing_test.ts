/**
 * These tests check that tracing never makes a job fail. tests/integration/packaging/library_package_test.ts checks
 * the spans with the real SDK.
 */

import { assertEquals, assertThrows } from "@std/assert";
import { AsyncLocalStorage } from "node:async_hooks";
import { Client, TrilogError } from "../../../lib/client/mod.ts";
import { Tracing } from "../../../lib/client/tracing/tracing.ts";
import { scenario } from "../jobs/results/scenario.ts";
import { untilState } from "./observations.ts";

/** An API that records nothing, and whose every context has large baggage. */
const API = {
  ROOT_CONTEXT: {},
  context: { active: () => ({}), with: (_context, run) => run() },
  trace: {
    getTracer: () => ({ startSpan: () => new Proxy({}, { get: () => () => {} }) }),
    setSpan: (context) => context,
    getSpanContext() {},
  },
  propagation: {
    extract: (context) => context,
    inject: (_context, carrier) =>
      Object.assign(carrier, { traceparent: "t".repeat(55), baggage: "b".repeat(8_000) }),
  },
};

const CREATORS = {
  children: (job, queue, inputs) => job.children("all", inputs.map((one) => queue.child(one))),
  "messages of a step": (job, queue, inputs) =>
    job.step("all", () => inputs.forEach((one) => job.send(queue.name, one))),
  "messages of an attempt": (job, queue, inputs) =>
    inputs.forEach((one) => job.send(queue.name, one)),
};

for (const [name, create] of Object.entries(CREATORS)) {
  Deno.test(`${name} carry as much of the trace context as their limit allows`, () =>
    scenario(async ({ client, wait }) => {
      client.tracing = new Tracing(API);
      const cases = [[10, ["traceparent", "baggage"]], [6_000, ["traceparent"]], [13_050, []]];
      for (const [bytes, expected] of cases) {
        const [parents, targets] = ["p", "t"].map((prefix) =>
          client.queue(`${prefix}${bytes}`, { steps: true, retries: 0 })
        );
        await targets.counts();
        const inputs = new Array(20).fill("1".repeat(bytes));
        const worker = parents.process((job) => create(job, targets, inputs));
        await untilState(await parents.add(1), name === "children" ? "suspended" : "done");
        while ((await targets.counts()).ready < inputs.length) await wait(100);
        const { jobs } = await targets.list({ limit: 1 });
        const keys = jobs[0].headers.map(({ key }) => key).filter((key) =>
          !key.startsWith("trilog-")
        );
        assertEquals(keys, expected);
        await worker.stop();
      }
    }));
}

Deno.test("clean-up messages carry no baggage, which would fill the limit that they share", () =>
  scenario(async ({ client, wait }) => {
    client.tracing = new Tracing(API);
    const [parents, targets] = ["p", "t"].map((name) => client.queue(name, { retries: 0 }));
    const worker = parents.process(async (job) => {
      for (let at = 0; at < 12; at += 1) {
        await job.step(`s${at}`, (step) => step.sendAtEnd(targets, at));
      }
    });
    await (await parents.add(1)).result();
    while ((await targets.counts()).ready < 12) await wait(100);
    const { jobs } = await targets.list({ limit: 1 });
    const keys = jobs[0].headers.map(({ key }) => key).filter((key) => !key.startsWith("trilog-"));
    assertEquals(keys, ["traceparent"]);
    await worker.stop();
  }));

Deno.test("option openTelemetry refuses what is not the API", () => {
  for (const openTelemetry of [true, null, API.trace, { ...API, propagation: {} }]) {
    const create = () => Client.unconnected({ bootstrap: ["127.0.0.1:1"], openTelemetry });
    assertThrows(create, TrilogError, "Cannot use option openTelemetry");
  }
});

Deno.test("a relay does not stay in the context in which it was started", () =>
  scenario(async ({ client }) => {
    const active = new AsyncLocalStorage();
    const context = { active: () => active.getStore(), with: active.run.bind(active) };
    client.tracing = new Tracing({ ...API, context });
    const seen = new Set();
    const query = () => (seen.add(context.active()), []);
    const options = { queues: [client.queue("q")], dialect: "sqlite", query };
    const relay = context.with({ span: "request" }, () => client.relay(options));
    await relay.flush();
    await relay.stop();
    assertEquals([...seen], [API.ROOT_CONTEXT]);
  }));
