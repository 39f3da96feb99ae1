/** What the dashboard sees of servers that come and go. */

import { VirtualClock } from "../../virtual_time.ts";
import { assertEquals } from "@std/assert";
import { silentLogger } from "../../../lib/base/logger.ts";
import type { Packable } from "../../../lib/base/msgpack.ts";
import { Client } from "../../../lib/queue/client/client.ts";
import {
  clusterStatusMethod,
  listGroupsMethod,
  metricsMethod,
} from "../../../lib/queue/protocol/mod.ts";
import { Observer } from "../../../lib/tools/dashboard/observer.ts";
import { broker, cluster } from "../../queue/manager/status_fixture.ts";

Deno.test("a server that was removed leaves neither a warning nor counts behind", async () => {
  const clock = new VirtualClock();
  let names = ["b1", "b2", "b3", "b4"];
  const samples = [{ suffix: "", labels: [], value: 1 }];
  const full = { name: "trilog_disk_free_bytes", type: "gauge", help: "", samples } as const;
  const call = (address: string, method: string): Promise<Packable> => {
    const brokers = names.map((name) => broker(name));
    const families = address.startsWith("b4") ? [full] : [];
    return Promise.resolve(
      method === clusterStatusMethod.name
        ? clusterStatusMethod.answer.encode(cluster({ brokers }))
        : method === listGroupsMethod.name
        ? listGroupsMethod.answer.encode({ groups: [] })
        : metricsMethod.answer.encode({ families }),
    );
  };
  const client = Client.unconnected({ bootstrap: ["m1:9001"], caller: { call } });
  const observer = new Observer({ client, clock, logger: silentLogger });
  const seen = async () => {
    for (let turn = 0; turn < 50; turn += 1) {
      observer.look();
      clock.after(100, () => {});
      await clock.run(100);
    }
    const { evidence, figures } = observer.news()!;
    return [evidence.contacts.has("b4"), figures.has("b4")];
  };
  assertEquals(await seen(), [true, true]);
  names = ["b1", "b2", "b3"];
  assertEquals(await seen(), [false, false]);
  client.close();
});
