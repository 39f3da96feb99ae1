/** A lone server keeps whatever it has an intact copy of, in its memory or in its journal. */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { withFile } from "../../../lib/consensus/storage/disks/disk.ts";
import { faultsUnderJournal } from "../../../lib/consensus/storage/journal/journal_view.ts";
import { subDisk } from "../../../lib/verify/sim/disk/sub_disk.ts";
import { DamagedServer } from "./damaged_server.ts";

const WITHOUT_JOURNAL = { segmentBytes: 65_536, journalBytes: 0 };

async function written(overrides = {}) {
  const server = await DamagedServer.start(1, { segmentBytes: 65_536, ...overrides });
  await server.write();
  return server;
}

function pathsOf({ machine }: DamagedServer, pattern: RegExp): string[] {
  return machine.disk.durableFiles().map(({ path }) => path).filter((path) => pattern.test(path))
    .sort();
}

async function assertLosesNothing(server: DamagedServer, end: "stop" | "kill"): Promise<void> {
  assert(await server.restart(end), String(server.exits));
  assertEquals(await server.watchLosses()(), []);
}

Deno.test("a stop saves the store, the metadata and the identities from memory", async () => {
  const server = await written(WITHOUT_JOURNAL);
  server.damage(server.find("key item-1;"));
  server.damage(server.find("stream", "manager"));
  for (const path of pathsOf(server, /identity$/)) server.damage({ path, position: 40 });
  await assertLosesNothing(server, "stop");
});

Deno.test("a stop deletes the segments of a state whose headers are damaged", async () => {
  const server = await written(WITHOUT_JOURNAL);
  for (const place of [server.find("key item-1;"), server.find("stream", "manager")]) {
    server.damage({ ...place, position: 80 });
  }
  await assertLosesNothing(server, "stop");
});

Deno.test("after a stop, a damaged message or job costs only its batch", async () => {
  const server = await written(WITHOUT_JOURNAL);
  const damaged = ["message item-1;", "waiting item-2;"];
  for (const text of damaged) server.damage(server.find(text));
  assert(await server.restart("stop"));
  const losses = server.watchLosses();
  await losses();
  assert((await server.findings()).includes("partition_unavailable"));
  await server.salvage();
  assertEquals(await losses(), damaged);
});

Deno.test("the stops of an idle server add no segment to its topics", async () => {
  const server = await written();
  await server.restart("stop");
  const directory = server.find("message item-1;").path.replace(/[^/]*$/, "");
  const segments = () => pathsOf(server, new RegExp(`^${directory}.*segment$`));
  const before = segments();
  for (const _ of [1, 2]) await server.restart("stop");
  assertEquals(segments(), before);
});

Deno.test("verify shows damage that the journal covers, and a stop mends it", async () => {
  const server = await written();
  const faults = () => faultsUnderJournal(subDisk(server.machine.disk, "broker"));
  assertEquals(faults(), []);
  const place = server.find("message item-5;");
  server.damage(place);
  assertEquals(
    faults().map(({ file, offset, harmless }) => [`broker/${file}`, offset, harmless]),
    [[place.path, place.position, true]],
  );
  await assertLosesNothing(server, "stop");
});

Deno.test("a read of a damaged message is served from the journal", async () => {
  const server = await written();
  server.damage(server.find("message item-5;"));
  assertEquals(await server.watchLosses()(), []);
  assert((await server.findings()).includes("damage_mended"));
});

Deno.test("within a minute, damage in a newest segment is mended and reported, so a kill loses nothing", async () => {
  for (const position of [undefined, 20]) {
    const server = await written(WITHOUT_JOURNAL);
    // The second pass compares checksums instead of parsing records.
    await server.cluster.run(65_000);
    for (const place of [server.find("key item-1;"), server.find("stream", "manager")]) {
      server.damage({ ...place, position: position ?? place.position });
    }
    await server.cluster.run(65_000);
    assert((await server.findings()).includes("damage_mended"));
    await assertLosesNothing(server, "kill");
  }
});

Deno.test("a damaged checkpoint does not become the base of its log", async () => {
  const server = await written(WITHOUT_JOURNAL);
  await server.restart("stop");
  await server.write();
  await server.cluster.run(10_000);
  for (const path of pathsOf(server, /^manager.*snapshot$/)) server.damage({ path, position: 30 });
  await assertLosesNothing(server, "stop");
});

Deno.test("a partition whose segment is deleted stops after its next write", async () => {
  const server = await written();
  const { cluster, machine } = server;
  machine.disk.remove(server.find("message item-1;").path);
  const producer = cluster.program.client.producer({ lingerMs: 0 });
  await cluster.settle(producer.send("stream", { value: "unsafe" }));
  await cluster.until("it stops", () => !machine.broker!.servedReplica("stream", 0), 2_000);
  await cluster.run(3_000);
  assert((await server.findings()).includes("partition_unavailable"));
});

Deno.test("a server whose metadata is deleted exits after its next change", async () => {
  const server = await written();
  const { cluster, machine, exits } = server;
  for (const path of pathsOf(server, /^manager.*segment$/)) machine.disk.remove(path);
  cluster.createTopic("unsafe").catch(() => {});
  await cluster.until("it exits", () => exits.length > 0, 3_000);
  assertStringIncludes(exits[0].message, "another program has deleted or replaced it");
});

Deno.test("a deleted journal is replaced, so a power failure loses nothing", async () => {
  const server = await written();
  server.machine.disk.removeDurably("broker/journal");
  for (const _ of [1, 2]) await server.write();
  assert(server.machine.disk.exists("broker/journal/1"));
  server.machine.stop("lost");
  await assertLosesNothing(server, "kill");
});

Deno.test("a copy is noticed if it is written over the files of a crashed server", async () => {
  const server = await written();
  const { machine, machine: { disk } } = server;
  const copy = disk.contentOf("manager/run").cached.slice();
  await server.write();
  machine.stop("kill");
  // rsync would skip an unchanged file, and `cp` writes into the existing one.
  withFile(disk, "manager/run", "write", (file) => (file.truncate(0), file.writeAt(0, copy)));
  assert(await server.restart("kill"));
  assert((await server.findings()).includes("started_on_copy"));
});
