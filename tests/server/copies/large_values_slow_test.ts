/** These tests start a lone server on copies whose large values are older, newer or damaged. */

import { assert, assertEquals } from "@std/assert";
import { coordinatorPartitionOf } from "../../../lib/client/connection/coordinators.ts";
import {
  COORDINATOR_TOPIC,
  isValuePartition,
  rangeOf,
  valuePartitionOf,
} from "../../../lib/protocol/mod.ts";
import { recordsOf } from "../../coordinator/workflows/large_values.ts";
import { recoverWithLoss } from "../../support/unclean_recovery.ts";
import { Agents } from "./agents.ts";
import { CopiedServer } from "./copied_server.ts";

/** Parks the agent `a`, then ends it and parks `b`. Returns the disk before, between and after that. */
async function serverWithMoments() {
  const server = await CopiedServer.start(1);
  const { cluster, machine } = server;
  const program = server.newProgram();
  const agents = new Agents(program.client);
  const moment = async () => (await cluster.run(20_000), server.moment());
  const empty = await moment();
  await cluster.settle(agents.park("a"));
  const old = await moment();
  const returnToOld = server.snapshot();
  await cluster.settle(agents.finish("a").then(() => agents.park("b")));
  const recent = await moment();
  const directories = machine.broker!.hosting.all()
    .filter(({ manifest }) => isValuePartition(manifest)).map(({ directory }) => directory)
    .toArray();
  const holdsValues = (path: string) =>
    directories.some((one) => path.startsWith(`broker/${one}/`));
  program.process.kill();
  machine.stop("kill");
  return { server, empty, old, recent, returnToOld, holdsValues };
}

function mixture(first, isOfFirst, second) {
  const files = first.entries().filter(([path]) => isOfFirst(path));
  return new Map([...files, ...second.entries().filter(([path]) => !isOfFirst(path))]);
}

/** Starts the server, and returns the outcome of an old agent while a new one has its values. */
async function outcomeAfterStart(server: CopiedServer, id: string) {
  const { cluster, machine } = server;
  machine.start();
  await server.untilReady();
  const agents = new Agents(server.newProgram().client);
  await cluster.settle(agents.park("new"));
  const [{ bounds }] = recordsOf(server, "agents").at(-1).steps.flatMap((one) =>
    one.largeValue ?? []
  );
  assert(server.offsetRange > 0);
  assertEquals(rangeOf(bounds[0]), server.offsetRange, "new chunks reuse no offset");
  await cluster.run(20_000);
  const outcome = await cluster.settle(agents.outcomeOf(id), 300_000);
  await cluster.settle(agents.finish("new"), 300_000);
  return outcome;
}

Deno.test("on a copy whose values are older than their job, that job dies and new ones run", async () => {
  const { server, old, recent, holdsValues } = await serverWithMoments();
  server.unpack(mixture(old, holdsValues, recent));
  assertEquals(await outcomeAfterStart(server, "b"), "dead");
});

Deno.test("on a copy that has deleted the values of a job, that job dies and new ones run", async () => {
  const { server, old, recent, holdsValues } = await serverWithMoments();
  server.unpack(mixture(recent, holdsValues, old));
  assertEquals(await outcomeAfterStart(server, "a"), "dead");
});

Deno.test("on a copy that lacks the value partitions, old jobs die and new ones run", async () => {
  const { server, empty, recent, holdsValues } = await serverWithMoments();
  server.unpack(mixture(empty, holdsValues, recent));
  assertEquals(await outcomeAfterStart(server, "b"), "dead");
});

Deno.test("after trilog recover on a snapshot, a job keeps its large values", async () => {
  const { server, returnToOld } = await serverWithMoments();
  returnToOld();
  await server.recover();
  assertEquals(await outcomeAfterStart(server, "a"), "done");
});

Deno.test("the salvage of a value partition makes only the job with the corrupt chunk dead", async () => {
  const server = await CopiedServer.start(1);
  const { cluster, machine } = server;
  const program = server.newProgram();
  const agents = new Agents(program.client);
  for (const id of ["a", "b", "c"]) await cluster.settle(agents.park(id));
  await cluster.settle(machine.stopGracefully());
  const files = server.moment();
  const [, segment] = files.entries().find(([path, bytes]) =>
    path.endsWith(".segment") && new TextDecoder().decode(bytes).includes("b/2 b/2")
  );
  segment[100_000] ^= 1;
  server.unpack(files);
  machine.start();
  await server.untilReady();
  const outcomes = Promise.all(["a", "b", "c"].map((id) => agents.outcomeOf(id)));
  const partition = valuePartitionOf(coordinatorPartitionOf("agents"));
  await cluster.settle(recoverWithLoss(program, { topic: COORDINATOR_TOPIC, partition }));
  assertEquals(await cluster.settle(outcomes), ["done", "dead", "done"]);
  await cluster.settle(agents.park("new").then(() => agents.finish("new")));
});
