/** These tests check the errors of a start that would succeed later. */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { parseSize } from "../../../lib/base/text/units.ts";
import { withNeededSpace } from "../../../lib/consensus/storage/disks/needed_space.ts";
import { Cluster, failure, pay } from "./cluster.ts";
import { bankWith } from "./machines.ts";
import { VirtualCluster } from "./virtual_cluster.ts";

Deno.test("a member that crashed on a full disk starts, or names an amount that suffices", async () => {
  const amounts = [];
  for (let seed = 0; seed < 6; seed += 1) {
    const cluster = await VirtualCluster.started(seed);
    const [leader] = cluster.byRole();
    const { disk, node } = cluster.runs[leader];
    const command = { ...pay(1), padding: "x".repeat(600_000) };
    disk.setSlow(500);
    for (let count = 0; count < seed; count += 1) node.propose(command).catch(() => {});
    await cluster.run(100);
    cluster.crash(leader, seed % 3 === 2 ? "power" : "kill");
    disk.heal();
    disk.fill(0);
    const error = await cluster.start(leader).then(() => null, withNeededSpace);
    if (error !== null) {
      assertEquals(error.code, "disk_full");
      assertMatch(
        error.message,
        /^Cannot [^.]+(\.\w+)*: [^.]+\. Free at least \d+MiB, and start again$/,
      );
      amounts.push(parseSize(/\d+MiB/.exec(error.message)[0]));
      cluster.crash(leader, "kill");
      disk.fill(amounts.at(-1));
      await cluster.start(leader);
    }
    await cluster.call(leader, (node) => node.propose(pay(1)));
  }
  assert(new Set(amounts).size > 1, `the amount depends on the unsynced entries: ${amounts}`);
});

Deno.test("a host name of its own that does not resolve yet is a retryable error", async () => {
  await using cluster = new Cluster("a");
  const { listen } = Deno;
  const errors = [
    new Error("failed to lookup address information: Name or service not known"),
    new Error("No such host is known. (os error 11001)"),
    Object.assign(new Error("getaddrinfo EAI_AGAIN a"), {
      code: "EAI_AGAIN",
      syscall: "getaddrinfo",
    }),
  ];
  try {
    for (const error of errors) {
      Deno.listen = () => {
        throw error;
      };
      assert((await failure(cluster.start("a"), "unavailable", "does not resolve")).retryable);
    }
  } finally {
    Deno.listen = listen;
  }
  await cluster.start("a", undefined, { bootstrap: true });
});

Deno.test("without the option log, a failed snapshot is reported on stderr, and an election is not", async () => {
  await using cluster = new Cluster("a");
  const [lines, { error }] = [[], console];
  console.error = (line) => lines.push(line);
  try {
    const machine = bankWith({ snapshot: () => [new Date()] });
    const node = await cluster.start("a", machine, { bootstrap: true, log: undefined });
    await node.propose(pay(5));
    await failure(node.snapshot(), "machine_failed");
    await node.stop().catch(() => {});
  } finally {
    console.error = error;
  }
  assert(
    lines.length > 0 && lines.every((line) => line.includes("skipped a snapshot")),
    `${lines}`,
  );
});
