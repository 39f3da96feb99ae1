/** These tests check the lag that a leader reports for a follower that it cannot reach. */

import { assert, assertEquals } from "@std/assert";
import { processMetricFamilies } from "../../../lib/consensus/multiraft/health/process_metrics.ts";
import { raftViewMethod } from "../../../lib/consensus/node/raft_view.ts";
import { replicaLagsOf } from "../../../lib/monitor/explain/collect_evidence.ts";
import { VirtualCluster } from "../../support/virtual_cluster.ts";

Deno.test("a new leader counts only its own entries as the lag of a silent follower", async () => {
  const cluster = await VirtualCluster.start(1);
  const { client } = cluster.program;
  const write = async (count: number) => {
    for (let at = 0; at < count; at++) await cluster.settle(client.kv.set("a", `${at}`));
  };
  const findLeader = () =>
    cluster.deployment.brokers.flatMap((machine) =>
      [...machine.broker?.process.host.replicas() ?? []]
        .filter((replica) => replica.isLeader && "firstRevision" in replica.machine)
        .map(({ group }) => ({ machine, group }))
    )[0];
  await write(150);
  findLeader().machine.stop("kill");
  await write(1);
  const { machine, group } = findLeader();
  const lags = () =>
    replicaLagsOf(processMetricFamilies(machine.broker!.process))
      .filter((lag) => lag.group === group).map(({ entries }) => entries);
  // A null lag says that the follower has not responded yet.
  assertEquals(lags(), [null]);
  await write(110);
  const [lag] = lags();
  assert(lag > 110 && lag < 120, `${lag}`);
  const view = await cluster.settle(
    client.askServer(machine.address, raftViewMethod, { group, after: 0 }, 5_000),
  );
  assertEquals(view!.progress.find(({ silentMs }) => silentMs === null)?.behind, lag);
});
