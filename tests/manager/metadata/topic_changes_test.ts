/** These tests check that a reader of the changed topics ends with what a reader of all topics has. */

import { assert, assertEquals } from "@std/assert";
import { Prng } from "../../../lib/base/prng.ts";
import { LatestAssignments } from "../../../lib/broker/replicas/latest_assignments.ts";
import { encodeCommand } from "../../../lib/manager/metadata/command.ts";
import { skipVersions } from "../../../lib/manager/metadata/recovery_skip.ts";
import { TopicChanges } from "../../../lib/manager/metadata/topic_changes.ts";
import { assignmentsView, topicsView } from "../../../lib/manager/metadata/views.ts";
import { clusterOf } from "./fixture.ts";
import { commandGenerators } from "./random_commands.ts";

const byGroup = (replicas) => Object.fromEntries(replicas.map((one) => [one.raftGroupId, one]));

Deno.test("the changed topics include every difference that brokers and clients can see", () => {
  let partialUpdates = 0;
  for (let seed = 1; seed <= 40; seed += 1) {
    const [random, cluster, broker] = [new Prng(seed), clusterOf(4), new LatestAssignments()];
    let client = { version: 0, topics: [] };
    for (let step = 0; step < 200; step += 1) {
      cluster.apply(
        encodeCommand(...random.pick(commandGenerators)(random, cluster.machine.state)),
      );
      if (random.chance(0.02)) cluster.machine.restore(cluster.machine.snapshot());
      if (random.chance(0.6)) continue;
      const { state } = cluster.machine;
      // The response to an earlier heartbeat is relative to an older version than the broker's.
      const update = assignmentsView(state, "r-b1", broker.version - random.below(2));
      if (broker.update(update)) {
        assertEquals(byGroup(broker.replicas()), byGroup(assignmentsView(state, "r-b1").replicas));
        partialUpdates += Number(update.replicas.length < broker.replicas().length);
      }
      const [changed, topics] = [state.topicChanges.since(client.version), topicsView(state, null)];
      const isOmitted = ({ name }) => changed?.includes(name) === false;
      assertEquals(client.topics.filter(isOmitted), topics.filter(isOmitted));
      client = { version: state.version, topics };
    }
  }
  assert(partialUpdates > 10, `${partialUpdates} partial updates`);
});

Deno.test("a reader that is far behind reads all topics", () => {
  const changes = new TopicChanges();
  for (let version = 1; version <= 2_048; version += 1) changes.record(`t${version}`, version);
  assertEquals([changes.since(1_024), changes.since(1_025).length], [null, 1_024]);
});

Deno.test("a reader of a version that the managers have lost reads all topics", () => {
  const cluster = clusterOf(3).withTopic("t");
  const lostVersion = cluster.machine.state.version + 5;
  cluster.run(skipVersions, { purposes: [] });
  assertEquals(cluster.machine.state.topicChanges.since(lostVersion), null);
});
