/** These tests use the library's key-value store against real processes. */

import { assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { TrilogError } from "../../../lib/base/errors.ts";
import { Client, StoreClient } from "../../../lib/client/mod.ts";
import { withHarness } from "../../../tools/harness/harness.ts";
import { KvCluster } from "../../../tools/harness/kv_cluster.ts";
import { Servers } from "../../../tools/harness/servers.ts";

const PATIENT = { timeoutMs: 60_000 };

Deno.test("a server's store works under TLS, survives kill -9, and appears in inspect", () =>
  withHarness(async (harness) => {
    const tls = harness.temporaryPath("tls");
    await harness.runOk(["tls", "init", tls, "127.0.0.1"]);
    const files = { ca: "ca.pem", cert: "127.0.0.1.pem", key: "127.0.0.1.key" };
    const flags = Object.entries(files).map(([flag, name]) => `--tls-${flag}=${join(tls, name)}`);
    const servers = new Servers(harness);
    const server = servers.start(1, ...flags);
    const tlsCa = Deno.readTextFileSync(join(tls, files.ca));
    const client = Client.unconnected({ bootstrap: [servers.addresses[0]], tlsCa });
    harness.defer(() => client.close());
    const { revision } = await client.kv.set("app/mode", "on", PATIENT);
    await server.kill();
    const restarted = servers.start(1, ...flags);
    await client.kv.set("app/mode", "maintenance", { ifRevision: revision, ...PATIENT });
    // The log records that an entry is committed only together with a later entry.
    await client.kv.set("app/last", "", PATIENT);
    await restarted.terminate();
    const directory = join(servers.cluster.data, "1", "broker");
    const inspect = ["inspect", directory, "--group", "trilog.internal.groups/16"];
    const state = await harness.runOk([...inspect, "--at", "1000000"]);
    assertStringIncludes(state, "maintenance");
    const records = await harness.runOk([...inspect, "--records"]);
    assertStringIncludes(records, 'set "app/mode" to 11 bytes on a condition');
    await harness.runOk(["verify", directory]);
  }));

Deno.test("a StoreClient writes, watches and locks on the nodes of trilog kv", () =>
  withHarness(async (harness) => {
    const cluster = await KvCluster.start(harness, 3);
    const nodes = cluster.addresses(["k1", "k2", "k3"]).split(",");
    const client = await StoreClient.connect({ nodes }, PATIENT.timeoutMs);
    harness.defer(() => client.close());
    const { kv } = client;
    const lock = await client.lock("report", { value: "host-a" });
    const watch = kv.watch("app/", { after: lock.token });
    for (const name of ["k1", "k2"]) {
      await cluster.kill(name);
      await kv.set(`app/${name}`, "down", { ifRevision: 0, fence: lock, ...PATIENT });
      assertEquals((await watch.next()).value.key, `app/${name}`);
      if (name === "k1") await cluster.restart(name);
    }
    assertEquals((await kv.list("app/")).entries.map(({ key }) => key), ["app/k1", "app/k2"]);
    assertEquals(await client.lockHolder("report"), { value: "host-a", token: lock.token });
    assertEquals(await lock.release(), true);
    const late = await assertRejects(() => kv.delete("app/k1", { fence: lock }), TrilogError);
    assertEquals(late.code, "fenced");
  }));
