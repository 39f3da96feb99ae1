/** These tests check how the dashboard handles servers that have failed or are removed. */

import { VirtualClock } from "../../support/virtual_time.ts";
import { assertEquals } from "@std/assert";
import { silentLogger } from "../../../lib/base/logging/logger.ts";
import { Observer } from "../../../lib/monitor/dashboard/observer.ts";
import { dashboardStateOf } from "../../../lib/monitor/dashboard/state.ts";
import { broker, cluster, manager } from "../../manager/status_fixture.ts";
import { clientOf, gauge } from "./managers.ts";

Deno.test("a removed server leaves neither a warning nor metrics behind", async () => {
  const clock = new VirtualClock();
  let names = ["b1", "b2", "b3", "b4"];
  const client = clientOf(
    () => cluster({ brokers: names.map((name) => broker(name)) }),
    (address) => address.startsWith("b4") ? [gauge("trilog_disk_free_bytes", 1)] : [],
  );
  const observer = new Observer({ client, clock, logger: silentLogger });
  const seen = async () => {
    for (let turn = 0; turn < 50; turn += 1) {
      observer.poll();
      clock.after(100, () => {});
      await clock.run(100);
    }
    const { evidence, figures } = observer.takeObservation()!;
    return [evidence.contacts.has("b4"), figures.has("b4")];
  };
  assertEquals(await seen(), [true, true]);
  names = ["b1", "b2", "b3"];
  assertEquals(await seen(), [false, false]);
  client.close();
});

Deno.test("a dead broker has a last heartbeat even if the managers' new leader knows none", async () => {
  const clock = new VirtualClock();
  let alive = true;
  const client = clientOf(
    () =>
      cluster({
        managers: [manager("m1", { role: "leader" })],
        brokers: [broker("b1"), broker("b2", { alive, lastHeartbeatMs: alive ? 0 : null })],
      }),
    (address) => {
      if (!alive && address.startsWith("b2")) throw new Error("connection refused");
      return [];
    },
  );
  const observer = new Observer({ client, clock, logger: silentLogger });
  const lastHeartbeatMs = async () => {
    for (let turn = 0; turn < 50; turn += 1) {
      observer.poll();
      clock.after(100, () => {});
      await clock.run(100);
    }
    return dashboardStateOf(observer.takeObservation()!, "m1", false).get("server/b2").heardMs;
  };
  const beforeMs = await lastHeartbeatMs();
  alive = false;
  const afterMs = await lastHeartbeatMs();
  assertEquals([typeof afterMs, Math.abs(afterMs - beforeMs) <= 2_000], ["number", true]);
  client.close();
});

Deno.test("a work group stays listed without a coordinator, and delays no other poll", async () => {
  const clock = new VirtualClock();
  const mailers = { group: "mailers", topics: ["emails"], workers: 1, partitions: 1 };
  let groups = [mailers];
  let election: PromiseWithResolvers<void> | null = null;
  const client = clientOf(
    () => cluster({ brokers: [broker("b1", { alive: election === null })] }),
    () => election === null && groups.length > 0 ? [gauge("trilog_work_workers", 1)] : [],
  );
  client.partitionRequest = async (_topic, partition) => {
    await election?.promise;
    return { groups: partition === 0 ? groups : [] };
  };
  const observer = new Observer({ client, clock, logger: silentLogger });
  const seen = async () => {
    for (let turn = 0; turn < 50; turn += 1) {
      observer.poll();
      clock.after(100, () => {});
      await clock.run(100);
    }
    const { work, atMs } = observer.takeObservation()!;
    return { work, isFresh: clock.wallMs() - atMs <= 2_000 };
  };
  assertEquals(await seen(), { work: [mailers], isFresh: true });
  election = Promise.withResolvers();
  assertEquals(await seen(), { work: [mailers], isFresh: true });
  election.resolve();
  [election, groups] = [null, []];
  assertEquals(await seen(), { work: [], isFresh: true });
  client.close();
});
