/** These tests check how the dashboard handles servers that are removed. */

import { VirtualClock } from "../../virtual_time.ts";
import { assertEquals } from "@std/assert";
import { silentLogger } from "../../../lib/base/logger.ts";
import { Observer } from "../../../lib/monitor/dashboard/observer.ts";
import { broker, cluster } from "../../queue/manager/status_fixture.ts";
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
