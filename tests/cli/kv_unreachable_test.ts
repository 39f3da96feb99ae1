/** These tests check what the store's client says when no server is running. */

import { assertRejects } from "@std/assert";
import { openClusterStore } from "../../lib/cli/kv/cluster_store.ts";
import { ClusterStoreBackend } from "../../lib/client/store/kv_cluster.ts";
import { VirtualClock } from "../support/virtual_time.ts";
import { eventually } from "../../tools/harness/waiting.ts";
import { freeAddress } from "../../tools/harness/ports.ts";

Deno.test("a call that stops waiting for the store's leader says that nothing listens", async () => {
  const address = freeAddress();
  const store = openClusterStore({}, [address]);
  try {
    const query = () => store.query(new Uint8Array(), false, 200);
    const reason = `no manager answers at ${address}`;
    await eventually("the reason", () => assertRejects(query, Error, reason));
  } finally {
    store.close();
  }
});

Deno.test("a call that times out before the lookup has failed already names the reason", async () => {
  const clock = new VirtualClock();
  const managers = { silence: "no manager answers" };
  const store = new ClusterStoreBackend({ clock, managers, route: () => new Promise(() => {}) });
  const query = () => clock.settle(store.query(new Uint8Array(), false, 200));
  await assertRejects(query, Error, managers.silence);
});
