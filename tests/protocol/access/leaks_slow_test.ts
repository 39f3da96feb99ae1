/**
 * These tests put a marker into every kind of input and state, run every row of the table of
 * permissions as a user with a single grant, and search the responses. `permissions_test.ts` requires
 * a row for each operation, so a new method or route is covered without a change here.
 */

import { assertEquals } from "@std/assert";
import { kindsIn, markerOf, plantMarkers, READERS } from "./leaks/markers.ts";
import { SearchingSession } from "./leaks/searching_session.ts";
import { SecuredCluster } from "./secured_cluster.ts";
import { PROTOCOLS, TABLE } from "./table/mod.ts";
import { permissions } from "../../../lib/protocol/mod.ts";

const GRANTS = [
  ...permissions.filter((right) => right !== "admin").map((right) => `${right} *`),
  "produce kv:*",
  "consume kv:*",
  "admin other",
];

Deno.test("a marker is found as text, as bytes, and at any position of base64", () => {
  const marker = markerOf("job data");
  const bytes = new TextEncoder().encode(marker);
  const forms = [
    { a: [marker] },
    bytes,
    bytes.toHex(),
    ...["", "a", "ab"].map((start) => btoa(`${start + marker}"}`)),
  ];
  assertEquals(forms.map(kindsIn), forms.map(() => ["job data"]));
});

for (const grant of [null, ...GRANTS]) {
  Deno.test(`a user with ${grant ?? "no grant"} reads exactly what that allows`, () =>
    SecuredCluster.run(async (cluster) => {
      const targets = await plantMarkers(cluster);
      await cluster.addUser("reader", ...grant === null ? [] : [grant]);
      const user = new SearchingSession(cluster, "reader", targets);
      for (const protocol of PROTOCOLS) {
        for (const row of TABLE[protocol]) {
          user.operation = row.name;
          // The rows of SQS sign their requests themselves, and return the whole response.
          const { response } = await row.run(user);
          if (protocol !== "sqs") continue;
          user.search(null, response);
          // A queue allows one move task at a time, which waits for the messages that are invisible.
          if (row.name === "StartMessageMoveTask") await cluster.sleep(20_000);
        }
      }
      const allowed = [...READERS].filter(([, readers]) => readers.includes(grant)).map(([kind]) =>
        kind
      );
      const leaks = [...user.revealed].filter(([kind]) => !allowed.includes(kind))
        .map(([kind, operations]) => `${kind} through ${[...operations].join(", ")}`);
      assertEquals(leaks, []);
      // A marker that its own readers never find could not show a leak either.
      assertEquals(allowed.filter((kind) => !user.revealed.has(kind)), []);
      if (grant !== "inspect *") return;
      // An operation that refuses every aimed request has a parameter that the session must learn.
      const unanswered = PROTOCOLS.flatMap((protocol) => TABLE[protocol]).filter((
        { name, needs },
      ) => needs.startsWith("inspect") && user.reading.has(name) && !user.answered.has(name));
      assertEquals(unanswered.map(({ name }) => name), []);
    }));
}
