/** These tests check how the client's routing table follows metadata and leader hints. */

import { assert, assertEquals } from "@std/assert";
import { TrilogError } from "../../lib/base/errors.ts";
import { Prng } from "../../lib/base/prng.ts";
import type { ClusterMetadata, PartitionMetadata } from "../../lib/protocol/mod.ts";
import { Routing } from "../../lib/client/connection/routing.ts";
import { brokerOf, topicOf } from "./topic_metadata.ts";

const replicas = ["r1", "r2", "r3"];
const managers = [
  { id: "m1", replicaId: "r-m1", address: "m1:1", leader: false },
  { id: "m2", replicaId: "r-m2", address: "m2:1", leader: true },
];

/**
 * Returns metadata in which `partition` is the only partition of the topic `logs`, or without that
 * topic if it is null.
 */
function metadata(
  version: number,
  partition: Partial<PartitionMetadata> | null = {},
  b1 = brokerOf(1),
): ClusterMetadata {
  const partitionRef = { replicas, leader: null, leaderTerm: 0, ...partition };
  const topics = partition === null ? [] : [topicOf("logs", 1, 1, partitionRef)];
  return {
    clusterId: "c",
    version,
    topics,
    brokers: [b1, brokerOf(2), brokerOf(3)],
    managers,
  };
}

function routing(first: ClusterMetadata): Routing {
  const routes = new Routing(new Prng(1));
  assert(routes.update(first));
  return routes;
}

const closed = new TrilogError("connection_closed", "Cannot produce: test");
const notLeader = (leader: string) =>
  new TrilogError("not_leader", "Cannot produce: test", { leader });

Deno.test("a partition is routed to its known leader, or else to the preferred one", () => {
  const route = routing(metadata(1)).route("logs", 0);
  assertEquals(route, { raftGroupId: "p/1/0", epoch: 1, address: "b1:1" });
  const led = { leader: "r3", leaderTerm: 4 };
  assertEquals(routing(metadata(1, led)).route("logs", 0)?.address, "b3:1");
});

Deno.test("brokers that are declared dead are asked last", () => {
  const dead = brokerOf(1, { alive: false });
  const routes = routing(metadata(1, { leader: "r1", leaderTerm: 2 }, dead));
  const asked: string[] = [];
  for (let attempt = 0; attempt < 3; attempt += 1) {
    const route = routes.route("logs", 0)!;
    asked.push(route.address);
    routes.failed(route, closed);
  }
  assertEquals(asked, ["b2:1", "b3:1", "b1:1"]);
});

Deno.test("an unknown topic or partition has no route", () => {
  const routes = routing(metadata(1));
  assertEquals(routes.route("logs", 1), null);
  assertEquals(routes.route("other", 0), null);
  assertEquals(routes.topic("other"), undefined);
});

Deno.test("older metadata never replaces newer", () => {
  const routes = routing(metadata(5));
  assertEquals(routes.update(metadata(4, null)), false);
  assertEquals(routes.version, 5);
  assert(routes.route("logs", 0) !== null);
});

Deno.test("a broker's leader hint overrides metadata of the same term, but not of a later term", () => {
  const led = (version: number, leader: string, leaderTerm: number) =>
    metadata(version, { leader, leaderTerm });
  const routes = routing(led(1, "r1", 3));
  routes.failed(routes.route("logs", 0)!, notLeader("b2:1"));
  routes.update(led(2, "r1", 3));
  assertEquals(routes.route("logs", 0)?.address, "b2:1");
  routes.update(led(3, "r3", 4));
  assertEquals(routes.route("logs", 0)?.address, "b3:1");
});

Deno.test("a new epoch is in the next route", () => {
  const routes = routing(metadata(1));
  routes.update(metadata(2, { epoch: 2 }));
  assertEquals(routes.route("logs", 0)?.epoch, 2);
});

Deno.test("a broker's new address replaces the old one", () => {
  const routes = routing(metadata(1, { leader: "r1", leaderTerm: 1 }));
  const moved = brokerOf(1, { address: "b1:2" });
  routes.update(metadata(2, { leader: "r1", leaderTerm: 1 }, moved));
  assertEquals(routes.route("logs", 0)?.address, "b1:2");
});

Deno.test("a failure for a partition that is gone asks for new metadata", () => {
  const routes = routing(metadata(1));
  const route = routes.route("logs", 0)!;
  routes.update(metadata(2, null));
  assertEquals(routes.route("logs", 0), null);
  assertEquals(routes.failed(route, closed), { kind: "retry", delayMs: 0, refresh: true });
});

Deno.test("managers are listed with the leading one first", () => {
  assertEquals(routing(metadata(1, null)).managers.map(({ address }) => address), ["m2:1", "m1:1"]);
  assertEquals(new Routing(new Prng(1)).managers, []);
});

Deno.test("wherever the leader moves, a client that follows the retry decisions finds it", () => {
  for (let seed = 0; seed < 200; seed += 1) {
    const random = new Prng(seed);
    const routes = routing(metadata(1));
    let version = 1;
    let term = 1;
    for (let move = 0; move < 10; move += 1) {
      const leader = random.pick([1, 2, 3]);
      term += 1;
      for (let attempt = 0; attempt < 60; attempt += 1) {
        const route = routes.route("logs", 0)!;
        if (route.address === `b${leader}:1`) break;
        const error = random.pick([
          closed,
          notLeader(`b${leader}:1`),
          notLeader(random.pick(["b1:1", "b2:1", "b3:1"])),
        ]);
        const advice = routes.failed(route, error);
        assert(advice.kind === "retry");
        if (!advice.refresh || random.chance(0.5)) continue;
        version += 1;
        routes.update(metadata(version, { leader: `r${leader}`, leaderTerm: term }));
      }
      assertEquals(routes.route("logs", 0)!.address, `b${leader}:1`);
      routes.succeeded(routes.route("logs", 0)!);
    }
  }
});
