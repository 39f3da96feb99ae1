/**
 * A cluster grows from one server, which then loses its disk and starts with its first command line.
 * Each seed draws the moment, the length of the outage, and which other server is down meanwhile.
 */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { METADATA_GROUP } from "../../lib/verify/sim/deployment/machine.ts";
import { sweepSize } from "../runner/sweeps.ts";
import { VirtualCluster } from "../support/virtual_cluster.ts";
import { serversOptions, startServer } from "./virtual_servers.ts";

const SEEDS = Array.from({ length: sweepSize({ sample: 6, full: 100 }) }, (_, at) => at + 1);

const clusterOf = (server) => server.node?.process.directory.cluster ?? null;
const hasConflict = ({ node }) => node.otherClusters.metricFamily().samples[0].value === 1;

function votes({ deployment }, server): boolean {
  const membership = deployment.leader(METADATA_GROUP)?.replica.raft.committedMembership;
  const ids = deployment.machines.map(({ node }) => node?.process.directory.replicaId);
  return server.running && membership?.voters.length === 3 && membership.outgoing.length === 0 &&
    membership.voters.every((id) => ids.includes(id));
}

/** Returns a grown cluster whose founder is down, and has an empty disk. */
async function withWipedFounder(seed: number, options = {}) {
  const cluster = await VirtualCluster.start(seed, {
    ...serversOptions(1),
    token: "a token",
    ...options,
  });
  const { deployment: { machines: [founder, ...others] }, random } = cluster;
  await cluster.settle(cluster.createTopic("t"));
  for (const number of [2, 3]) startServer(cluster, number);
  await cluster.until("three servers vote", () => votes(cluster, founder));
  // Long idle times let the Raft groups become quiescent.
  await cluster.run(random.pick([1_000, 10_000, 60_000]));
  const id = clusterOf(founder);
  founder.stop(random.pick(["kill", "power"]));
  founder.wipe();
  await cluster.run(random.between(3_000, 9_000));
  const cutOff = () =>
    cluster.deployment.links.isolate(founder.name, others.map(({ name }) => name));
  return { cluster, founder, others, id, cutOff };
}

/** Collects the errors with which processes exit, which would otherwise fail the run. */
function exitsOf({ deployment }) {
  const exits = [];
  deployment.recover = ({ name }, error) => exits.push({ name, error }) > 0;
  return exits;
}

for (const seed of SEEDS) {
  Deno.test(`a wiped founder that is reachable founds nothing, with or without a leader (seed ${seed})`, async () => {
    const { cluster, founder, others, id } = await withWipedFounder(seed);
    const down = cluster.random.pick([null, ...others]);
    down?.stop("kill");
    founder.mayFoundAgain = true;
    founder.start();
    await cluster.run(10_000);
    assertEquals([founder.node.options.peers, clusterOf(founder)], [[], down === null ? id : null]);
    if (down !== null) {
      assertMatch(
        String(founder.node.bootstrap.waitingFor),
        /Member (s\d) has recalled .* stop \1 and/,
      );
    }
    down?.start();
    await cluster.until("the founder votes again", () => votes(cluster, founder));
    assertEquals(cluster.deployment.machines.map(clusterOf), [id, id, id]);
  });

  Deno.test(`a founder that is wiped again while it rejoins founds nothing (seed ${seed})`, async () => {
    const { cluster, founder, id } = await withWipedFounder(seed);
    const identities = () =>
      Object.keys(cluster.deployment.leader(METADATA_GROUP)?.replica.raft.membership.nodes ?? {})
        .length;
    founder.mayFoundAgain = true;
    founder.start();
    await cluster.until("its name has two identities", () => identities() === 4);
    founder.stop("kill");
    founder.wipe();
    founder.start();
    await cluster.until("the founder votes again", () => votes(cluster, founder));
    assertEquals([founder.node.options.peers, clusterOf(founder)], [[], id]);
  });

  Deno.test(`a founder that may not bootstrap waits out any partition (seed ${seed})`, async () => {
    const { cluster, founder, id, cutOff } = await withWipedFounder(seed);
    const heal = cutOff();
    founder.start();
    await cluster.run(cluster.random.between(2_000, 30_000));
    assertEquals([founder.node.options.peers, clusterOf(founder)], [[], null]);
    heal();
    await cluster.until("the founder votes again", () => votes(cluster, founder));
    assertEquals(clusterOf(founder), id);
  });

  Deno.test(`a late recall stops only the solitary founder, and only with a majority (seed ${seed})`, async () => {
    // The checkers of Raft would report the second cluster.
    const { cluster, founder, others, id, cutOff } = await withWipedFounder(seed, {
      hasOracles: false,
    });
    const exits = exitsOf(cluster);
    const heal = cutOff();
    founder.mayFoundAgain = true;
    founder.start();
    await cluster.run(5_000);
    assert(![null, id].includes(clusterOf(founder)), "it has founded a second cluster");
    const [down, survivor] = cluster.random.chance(0.5) ? others : others.toReversed();
    down.stop("kill");
    heal();
    await cluster.run(10_000);
    assertEquals([exits, hasConflict(founder), hasConflict(survivor)], [[], true, true]);
    down.start();
    await cluster.until("the founder stops", () => !founder.running, 15_000);
    // A supervisor starts it again, even out of the members' reach.
    cutOff();
    founder.start();
    assertEquals(exits.map(({ name, error }) => [name, error.code]), [["s1", "wrong_cluster"], [
      "s1",
      "wrong_cluster",
    ]]);
    assertEquals(exits[1].error.message, exits[0].error.message);
    await cluster.run(15_000);
    assertEquals(others.map((other) => [other.running, hasConflict(other)]), [[true, false], [
      true,
      false,
    ]]);
  });
}
