/** These tests check how the dashboard handles servers that have failed or are removed. */

import { VirtualClock } from "../../support/virtual_time.ts";
import { assertEquals } from "@std/assert";
import { silentLogger } from "../../../lib/base/logging/logger.ts";
import { Observer } from "../../../lib/monitor/dashboard/observer.ts";
import { dashboardStateOf } from "../../../lib/monitor/dashboard/state.ts";
import { broker, cluster, manager } from "../../queue/manager/status_fixture.ts";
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
