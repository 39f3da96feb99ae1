/** These tests check how a cluster's history is recorded and read. */

import { VirtualClock } from "../../support/virtual_time.ts";
import { assert, assertEquals } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { limits } from "../../../lib/base/limits.ts";
import { silentLogger } from "../../../lib/base/logging/logger.ts";
import { confirmMajority, recordHistorySample } from "../../../lib/manager/metadata/history.ts";
import { MetadataMachine } from "../../../lib/manager/metadata/machine.ts";
import { applyTimeStep } from "../../../lib/manager/metadata/time_steps.ts";
import { Recorder } from "../../../lib/monitor/dashboard/recorder.ts";
import type { Moment } from "../../../lib/monitor/explain/reports/recent_history.ts";
import { clusterOf } from "../../manager/metadata/fixture.ts";
import { broker, cluster, partition } from "../../manager/status_fixture.ts";
import { clientOf, gauge } from "./managers.ts";

Deno.test("the record of a quiet minute is short, and an event is recorded at once with only its changes", async () => {
  const clock = new VirtualClock();
  let status = cluster();
  const gone = new Set<string>();
  const client = clientOf(() => status, (address) => {
    if (!gone.has(address)) return [gauge("trilog_data_info", 1, ["directory", "/data/b"])];
    throw new TrilogError("unavailable", "Cannot connect: Connection refused");
  });
  const kept: Moment[] = [];
  const recorder = new Recorder({
    clock,
    logger: silentLogger,
    client,
    term: () => 3,
    confirmMajority: () => Promise.resolve(),
    endsWithOutage: () => false,
    status: () => Promise.resolve(status),
    store: (_, seen) => Promise.resolve(kept.push(JSON.parse(seen))),
  });

  await clock.run(3_000);
  status = cluster({ partitions: [partition({ endOffset: 1_510 + 600 })] });
  await clock.run(62_000);
  const [first, minute] = kept;
  assertEquals(first.servers?.m1, ["alive", 0, 0, true]);
  assertEquals(first.directories?.b2, "/data/b");
  assertEquals(minute, { behind: {}, rate: 10 });
  gone.add("b3:9101");
  status = cluster({ brokers: [broker("b1"), broker("b2"), broker("b3", { alive: false })] });
  await clock.run(4_000);
  const event = kept.at(-1)!;
  assertEquals(event.topics, { logs: [1, 1, 0] });
  assertEquals([event.directories, kept.length], [undefined, 3]);
  recorder.stop();
  client.close();
});

Deno.test("each minute's record has the jobs of that minute, and none from another leader's time", async () => {
  const clock = new VirtualClock();
  const labels = ["group", "senders", "topic", "mail"];
  let [completed, term] = [500, 3 as number | null];
  const client = clientOf(cluster, (address) =>
    address !== "b1:9101" ? [] : [
      gauge("trilog_jobs_workers", 1, labels),
      gauge("trilog_jobs_completed_total", completed, labels),
      gauge("trilog_jobs_failed_attempts_total", completed / 10, labels),
    ]);
  const recorded: Moment["jobs"][] = [];
  const recorder = new Recorder({
    clock,
    logger: silentLogger,
    client,
    term: () => term,
    confirmMajority: () => Promise.resolve(),
    endsWithOutage: () => false,
    status: () => Promise.resolve(cluster()),
    store: (_, seen) => Promise.resolve(recorded.push(JSON.parse(seen).jobs)),
  });
  await clock.run(3_000);
  for (term of [3, null, 5]) {
    completed += 40;
    await clock.run(term === 5 ? 3_000 : 62_000);
  }
  assertEquals(recorded, [undefined, { senders: [40, 4] }, undefined]);
  recorder.stop();
  client.close();
});

Deno.test("a long pause between two entries is an outage, also after a snapshot, but a time step is none", () => {
  const managers = clusterOf(1);
  const confirmAfter = (pauseMs: number) => {
    // The fixture adds a millisecond for each entry.
    managers.timeMs += pauseMs - 1;
    managers.run(confirmMajority, { term: 1 });
  };
  for (const pauseMs of [1, 4_000, 7_000]) confirmAfter(pauseMs);
  managers.machine.restore(managers.machine.snapshot());
  confirmAfter(9_000);
  const fromMs = managers.timeMs;
  managers.timeMs += 60_000;
  managers.run(applyTimeStep, { fromMs, stepMs: 60_000 });
  confirmAfter(4_000);
  managers.timeMs += 19_999;
  managers.run(recordHistorySample, { term: 1, seen: "{}" });
  assertEquals(
    managers.machine.state.history.list.map(({ seen }) => JSON.parse(seen)),
    [{ outageMs: 9_000 }, { outageMs: 20_000 }, {}],
  );
});

Deno.test("the history is limited in age and size, and survives a restart", () => {
  const managers = clusterOf(1);
  const keep = (seen: string, afterMs = 0) => {
    managers.timeMs += afterMs;
    managers.run(recordHistorySample, { term: 1, seen });
  };
  const list = () => managers.machine.state.history.list;
  keep("old");
  keep("new", limits.historyMs + 10);
  assertEquals(list().map(({ seen }) => seen), ["new"]);
  for (let at = 0; at < 70; at += 1) keep("x".repeat(limits.momentCharacters));
  keep("x".repeat(limits.momentCharacters + 1));
  const characters = list().reduce((sum, { seen }) => sum + seen.length, 0);
  assert(characters <= limits.historyCharacters && list().length === 64);
  const restored = new MetadataMachine();
  restored.restore(managers.machine.snapshot());
  assertEquals(restored.state.history.list, list());
});
