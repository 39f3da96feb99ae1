import { assert, assertEquals } from "@std/assert";
import { Prng } from "../../../lib/base/prng.ts";
import { HeartbeatLists } from "../../../lib/queue/broker/heartbeat_lists.ts";
import { Heartbeats } from "../../../lib/queue/metadata/heartbeats.ts";
import { hostedReplica, led } from "../metadata/fixture.ts";

const hosted = (groupId: string, quarantined = false) => ({
  ...hostedReplica(groupId),
  quarantined,
});

Deno.test("a heartbeat lists only what has changed since the one before", () => {
  const lists = new HeartbeatLists(7);
  const leads = () => [led({ groupId: "a", endOffset: 1 })];
  const first = lists.next({ led: leads(), hosted: [hosted("a"), hosted("b")] });
  assertEquals([first.led.length, first.hosted.length, first.news?.after], [1, 2, 0]);
  const second = lists.next({ led: leads(), hosted: [hosted("a"), hosted("b", true)] });
  assertEquals(second, {
    led: [],
    hosted: [hosted("b", true)],
    news: { number: 9, after: 8, gone: [], ledNoMore: [] },
  });
  const third = lists.next({ led: [], hosted: [hosted("b", true)] });
  assertEquals(third.news, { number: 10, after: 9, gone: ["a"], ledNoMore: ["a"] });
  lists.startAnew();
  assertEquals(lists.next({ led: [], hosted: [hosted("b", true)] }).hosted.length, 1);
});

Deno.test("managers know what a broker has, though heartbeats get lost, repeated and overtaken", () => {
  const random = new Prng(5);
  const groups = ["a", "b", "c", "d"];
  let [taken, refused] = [0, 0];
  for (let run = 0; run < 50; run += 1) {
    const heartbeats = new Heartbeats();
    let lists = new HeartbeatLists(run * 1_000);
    const underWay: Parameters<Heartbeats["heard"]>[1][] = [];
    for (let beat = 0; beat < 60; beat += 1) {
      if (random.chance(0.03)) heartbeats.reset();
      if (random.chance(0.03)) lists = new HeartbeatLists(run * 1_000 + beat * 10);
      const now = {
        led: groups.filter(() => random.chance(0.5)).map((groupId) =>
          led({ groupId, endOffset: random.below(3) })
        ),
        hosted: groups.filter(() => random.chance(0.9)).map((id) => hosted(id)),
      };
      const sent = { assignmentVersion: 1, commitMs: null, ...lists.next(now) };
      underWay.push(sent);
      const [heard] = underWay.splice(random.below(underWay.length), 1);
      if (random.chance(0.2)) underWay.push(heard);
      const isKnown = heartbeats.heard("r1", heard);
      if (!isKnown) lists.startAnew();
      if (!isKnown) refused += 1;
      if (!isKnown || heard !== sent) continue;
      taken += 1;
      assertEquals([...heartbeats.leaders().keys()].sort(), now.led.map((one) => one.groupId));
    }
  }
  assert(taken > 300 && refused > 300, `${taken} taken, ${refused} refused`);
});
