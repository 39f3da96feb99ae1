/** These tests check the refusals that only a broker can make, and their traces in the audit log. */

import { assertEquals } from "@std/assert";
import * as protocol from "../../../lib/protocol/mod.ts";
import { rejectsWith } from "../../support/refusals.ts";
import { SecuredCluster } from "./secured_cluster.ts";

Deno.test("a refused worker appears in the audit log once, however often it tries", () =>
  SecuredCluster.run(async (cluster) => {
    const eve = await cluster.addUser("eve", "consume other");
    for (let attempt = 0; attempt < 5; attempt += 1) {
      await rejectsWith("not_authorized", () => eve.work("mail", ["orders"]));
    }
    await cluster.sleep(2_000);
    const { entries } = await cluster.root.ask(protocol.auditMethod, {
      consistency: "linearizable",
    });
    assertEquals(
      entries.filter(({ who }) => who === "eve").map(({ act, outcome }) => [act, outcome]),
      [["take jobs of group mail", "not_authorized"]],
    );
  }));
