/** A work group's settings hold for all of its topics: who may change them, and who may join. */

import { assertEquals } from "@std/assert";
import { toTrilogError } from "../../../lib/base/errors.ts";
import { askMethod } from "../../../lib/queue/protocol/calls.ts";
import {
  grantMethod,
  UNCHANGED_SETTINGS,
  type WantedSettings,
  workMethod,
} from "../../../lib/queue/protocol/mod.ts";
import { eventually } from "../../real_time.ts";
import { homeOfMail, WholeCluster, working } from "./whole_cluster.ts";

Deno.test("settings of a work group need the right for all its topics; its dead letters that to produce", async () => {
  await using cluster = await WholeCluster.start();
  for (const name of ["own", "dead"]) await cluster.createTopic(name);
  const grant = { right: "consume", topics: "own" } as const;
  await cluster.ask("root", grantMethod, { requestId: "g", user: "alice", grant, granted: true });
  const { home } = await homeOfMail(cluster);
  /** The outcome at whichever broker leads the home, once it knows of the grant. */
  const work = (user: string, topics: string[], wanted: Partial<WantedSettings>) =>
    eventually("the home to answer", async () => {
      const settings = { ...UNCHANGED_SETTINGS, ...wanted };
      const request = { ...home, ...working, topics, settings };
      const outcomes = await Promise.all(
        cluster.brokers.map(({ address }) =>
          askMethod(cluster.client(user), address, workMethod, request, 10_000)
            .then(() => "done", (thrown) => toTrilogError(thrown).message)
        ),
      );
      return outcomes.map((text) => /^done$|no right \w+ for (orders|dead)/.exec(text)?.[0])
        .find((outcome) => outcome !== undefined);
    });
  assertEquals(await work("alice", [], { retries: 0 }), "no right consume for orders");
  assertEquals(await work("root", [], { deadLetters: "dead" }), "done");
  assertEquals(await work("alice", ["own"], {}), "no right produce for dead");
});
