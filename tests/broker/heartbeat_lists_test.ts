/** These tests check incremental heartbeats, which list only the replicas that have changed. */

import { assert, assertEquals } from "@std/assert";
import { Prng } from "../../lib/base/prng.ts";
import { HeartbeatLists } from "../../lib/broker/links/heartbeat_lists.ts";
import { Heartbeats } from "../../lib/manager/metadata/heartbeats.ts";
import { hostedReplica, led } from "../manager/metadata/fixture.ts";

const hosted = (raftGroupId: string, quarantined = false) => ({
  ...hostedReplica(raftGroupId),
  quarantined,
});

Deno.test("a heartbeat lists only the changes since the previous one", () => {
  const lists = new HeartbeatLists(7);
  const leads = () => [led({ raftGroupId: "a", endOffset: 1 })];
  const first = lists.next({ led: leads(), hosted: [hosted("a"), hosted("b")] });
  assertEquals([first.led.length, first.hosted.length, first.updates?.after], [1, 2, 0]);
  const second = lists.next({ led: leads(), hosted: [hosted("a"), hosted("b", true)] });
  assertEquals(second, {
    led: [],
    hosted: [hosted("b", true)],
    updates: { number: 9, after: 8, gone: [], noLongerLed: [] },
  });
  const third = lists.next({ led: [], hosted: [hosted("b", true)] });
  assertEquals(third.updates, { number: 10, after: 9, gone: ["a"], noLongerLed: ["a"] });
  lists.resendAll();
  assertEquals(lists.next({ led: [], hosted: [hosted("b", true)] }).hosted.length, 1);
});

Deno.test("managers track a broker's replicas although heartbeats are lost, duplicated and reordered", () => {
  const random = new Prng(5);
  const groups = ["a", "b", "c", "d"];
  let [taken, refused] = [0, 0];
  for (let run = 0; run < 50; run += 1) {
    const heartbeats = new Heartbeats();
    let lists = new HeartbeatLists(run * 1_000);
    const underWay: Parameters<Heartbeats["record"]>[1][] = [];
    for (let beat = 0; beat < 60; beat += 1) {
      if (random.chance(0.03)) heartbeats.reset();
      if (random.chance(0.03)) lists = new HeartbeatLists(run * 1_000 + beat * 10);
      const now = {
        led: groups.filter(() => random.chance(0.5)).map((raftGroupId) =>
          led({ raftGroupId, endOffset: random.below(3) })
        ),
        hosted: groups.filter(() => random.chance(0.9)).map((id) => hosted(id)),
      };
      const sent = { assignmentVersion: 1, commitMs: null, ...lists.next(now) };
      underWay.push(sent);
      const [heard] = underWay.splice(random.below(underWay.length), 1);
      if (random.chance(0.2)) underWay.push(heard);
      const isKnown = heartbeats.record("r1", heard);
      if (!isKnown) lists.resendAll();
      if (!isKnown) refused += 1;
      if (!isKnown || heard !== sent) continue;
      taken += 1;
      assertEquals([...heartbeats.leaders().keys()].sort(), now.led.map((one) => one.raftGroupId));
    }
  }
  assert(taken > 300 && refused > 300, `${taken} taken, ${refused} refused`);
});

Deno.test("partial lists leave the other replicas as they were reported", () => {
  const lists = new HeartbeatLists(0);
  const [a, b] = ["a", "b"].map((raftGroupId) => led({ raftGroupId }));
  lists.next({ led: [a, b], hosted: [hosted("a"), hosted("b")] });
  assertEquals(lists.next({ led: [], hosted: [hosted("b"), hosted("c")], isPartial: true }), {
    led: [],
    hosted: [hosted("c")],
    updates: { number: 2, after: 1, gone: [], noLongerLed: ["b"] },
  });
  lists.resendAll();
  const all = lists.next({ led: [], hosted: [], isPartial: true });
  assertEquals([all.led, all.hosted.length], [[a], 3]);
});
