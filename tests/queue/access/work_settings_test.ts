/** A group spans topics: who may change it, and who may join. */

import { assertEquals } from "@std/assert";
import { toTrilogError } from "../../../lib/base/errors.ts";
import {
  grantMethod,
  groupRequestMethod,
  joinGroupMethod,
  type Method,
  resetWorkMethod,
  restoreLaneMethod,
  UNCHANGED_SETTINGS,
  type WantedSettings,
  workMethod,
} from "../../../lib/queue/protocol/mod.ts";
import { homeOf } from "../../../lib/queue/client/homes.ts";
import { USUAL_SETTINGS } from "../../../lib/queue/groups/work_rules.ts";
import { eventually } from "../../real_time.ts";
import { homeOfMail, WholeCluster, working } from "./whole_cluster.ts";

/** A group beside `mail` in its home. */
const OTHER = Array.from({ length: 999 }, (_, at) => `g${at}`)
  .find((name) => homeOf(name) === homeOf("mail"))!;

/** Alice may consume `own`; the group `mail` works on `orders`. */
async function withAlice(cluster: WholeCluster) {
  for (const name of ["own", "dead"]) await cluster.createTopic(name);
  const grant = { right: "consume", topics: "own" } as const;
  await cluster.ask("root", grantMethod, { requestId: "g", user: "alice", grant, granted: true });
  const { home } = await homeOfMail(cluster);
  /** The outcome at whichever broker leads the home, once it knows of the grant. */
  const ask = <Request>(user: string, method: Method<Request, unknown>, request: object) =>
    eventually("the home to answer", async () => {
      const outcomes = await Promise.all(
        cluster.brokers.map(({ address }) =>
          cluster.ask(user, method, { ...home, ...request } as Request, address)
            .then(() => "done", (thrown) => toTrilogError(thrown).message)
        ),
      );
      const decided = /^done$|no right \w+ for (orders|dead|\*)|another of that name/;
      return outcomes.map((text) => decided.exec(text)?.[0]).find(Boolean);
    });
  const work = (user: string, topics: string[], wanted: Partial<WantedSettings>, group = "mail") =>
    ask(user, workMethod, {
      ...working,
      group,
      topics,
      settings: { ...UNCHANGED_SETTINGS, ...wanted },
    });
  return { ask, work };
}

const lane = { topic: "own", partition: 0, first: 0, finished: 0, lost: 0, jobs: [] };

Deno.test("settings of a work group need the right for all its topics; its dead letters that to produce", async () => {
  await using cluster = await WholeCluster.start();
  const { ask, work } = await withAlice(cluster);
  assertEquals(await work("alice", [], { retries: 0 }), "no right consume for orders");
  assertEquals(await work("root", [], { deadLetters: "dead" }), "done");
  assertEquals(await work("alice", ["own"], {}), "no right produce for dead");
  const restore = { group: "mail", settings: USUAL_SETTINGS, lane };
  assertEquals(await ask("alice", restoreLaneMethod, restore), "no right produce for dead");
});

Deno.test("a member without topics needs the rights of the whole group", async () => {
  await using cluster = await WholeCluster.start();
  const { ask, work } = await withAlice(cluster);
  assertEquals(await work("alice", [], {}), "no right consume for orders");
  assertEquals(await work("alice", [], { retries: 0 }, OTHER), "no right consume for *");
  const join = (member: string, topics: string[]) => {
    const own = { group: OTHER, member, topics, client: "", returning: false, instance: null };
    const request = joinGroupMethod.request
      .encode({ ...own, strategy: "range", sessionTimeoutMs: 60_000 });
    const call = { method: joinGroupMethod.name, request, asker: null, maxWaitMs: 0 };
    return ask(member, groupRequestMethod, call);
  };
  assertEquals(await join("root", ["orders"]), "done");
  assertEquals(await join("alice", []), "no right consume for orders");
  // A member stays when its pattern matches nothing any more.
  for (const topics of [["own"], []]) assertEquals(await join("alice", topics), "done");
});

Deno.test("a reset cannot name the partition of another topic", async () => {
  await using cluster = await WholeCluster.start();
  const { ask } = await withAlice(cluster);
  const restore = { group: OTHER, settings: USUAL_SETTINGS, lane };
  assertEquals(await ask("alice", restoreLaneMethod, restore), "done");
  const { groupId } = cluster.leader().served("orders", 0)!;
  const places = [{ topic: "own", partition: 0, groupId, offset: 0 }];
  const reset = { group: OTHER, places };
  assertEquals(await ask("alice", resetWorkMethod, reset), "another of that name");
});
