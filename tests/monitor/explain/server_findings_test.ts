/** These tests check that a failed `trilog server` is one problem, whichever roles it runs. */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { explainCluster } from "../../../lib/monitor/explain/cluster.ts";
import { type Evidence, evidenceOf } from "../../../lib/monitor/explain/evidence.ts";
import { explainSubject } from "../../../lib/monitor/explain/subjects.ts";
import { broker, cluster, manager, partition } from "../../manager/status_fixture.ts";

interface Failure {
  /** The result of a direct request to the brokers of `s3`. */
  readonly failure: string | null;
  /** Whether the leading manager has lost contact with `s3`. */
  readonly isDead: boolean;
  /** The brokers that `s3` runs in addition to its first. */
  readonly extraBrokers?: readonly string[];
}

/** Returns three servers, of which `s3` has failed. Each of its brokers holds one partition. */
function failedServer({ failure, isDead, extraBrokers = [] }: Failure): Evidence {
  const failed = ["s3", ...extraBrokers];
  const state = isDead ? { alive: false, lastHeartbeatMs: 14_000 } : {};
  const status = cluster({
    managers: [
      manager("s1", { role: "leader", lastHeardMs: null }),
      manager("s2"),
      manager("s3", { lastHeardMs: isDead ? 14_000 : 20 }),
    ],
    brokers: ["s1", "s2", ...failed].map((id) =>
      broker(id, { address: `${id}:9001`, ...failed.includes(id) ? state : {} })
    ),
    partitions: failed.map((id, at) => {
      const replicas = ["r-s1", "r-s2", `r-${id}`];
      return partition({ partition: at, leader: "r-s1", replicas, voters: replicas });
    }),
  });
  const contacts = new Map(status.brokers.map(({ id }) => [
    id,
    { failure: failed.includes(id) ? failure : null, ageMs: 300, freeBytes: null },
  ]));
  return evidenceOf(status, { contacts });
}

const REFUSED = "Connection refused";

Deno.test("a dead server is one finding, whose command restarts it", () => {
  const evidence = failedServer({ failure: REFUSED, isDead: true });
  const [finding, ...others] = explainCluster(evidence);
  assertEquals([finding.level, finding.subject, others], ["trouble", "s3", []]);
  assertEquals(
    finding.text,
    "Server s3 is dead; writes continue, but another failure would stop them for 1 of 1 " +
      "partitions. Among the managers, 2 others are left and 2 are needed",
  );
  assertEquals(
    finding.command,
    "trilog server --id s3 --listen s3:9001 --join s1:9001,s2:9001,s3:9001 --data DIR",
  );
  assertStringIncludes(finding.advice!, "replace it with `trilog server --listen HOST:PORT --join");
  assertStringIncludes(finding.advice!, "recovery.md#replace-a-disk");
  assertEquals(explainSubject("s3", evidence).map(({ command }) => command), [finding.command]);
});

Deno.test("a server is one finding before it is declared dead, while suspended and while cut off", () => {
  const summaryOf = (failure: Failure) =>
    explainCluster(failedServer(failure)).map(({ level, text, command }) =>
      [level, text.split(";")[0], command?.split(" ", 2).join(" ")].join(", ")
    );
  assertEquals(summaryOf({ failure: REFUSED, isDead: false }), [
    "suspect, Server s3 does not answer, trilog server",
  ]);
  assertEquals(summaryOf({ failure: "no answer in time", isDead: true }), [
    "trouble, Server s3 is dead, kill -CONT",
  ]);
  assertEquals(
    summaryOf({ failure: null, isDead: true })[0],
    "trouble, Server s3 is running, but the other servers cannot reach it, ",
  );
});

Deno.test("the brokers that a server runs on further cores belong to its finding", () => {
  const evidence = failedServer({ failure: REFUSED, isDead: true, extraBrokers: ["s3-2"] });
  const findings = explainCluster(evidence);
  assertEquals(findings.map(({ subject }) => subject), ["s3"]);
  assertStringIncludes(findings[0].text, "would stop them for 2 of 2 partitions");
});

Deno.test("a dead server's advice names the way to replace it, also if its machine is silent", () => {
  for (const failure of [REFUSED, "no answer in time"]) {
    const [{ advice }] = explainCluster(failedServer({ failure, isDead: true }));
    assertStringIncludes(advice!, "recovery.md#replace-a-server");
  }
});

Deno.test("a server whose address has gone to a new name is replaced by that name", () => {
  const { status, contacts } = failedServer({ failure: null, isDead: true });
  const occupant = manager("new", { address: "s3:9001", role: "learner" });
  const contact = { ...contacts.get("s3")!, identities: { manager: occupant.replicaId } };
  const evidence = evidenceOf({
    ...status,
    managers: [...status.managers, occupant],
    brokers: [broker("new", { address: "s3:9001" }), ...status.brokers],
  }, { contacts: new Map([...contacts, ["s3", contact], ["new", contact]]) });
  const { text, command } = explainCluster(evidence).find(({ subject }) => subject === "s3")!;
  assertStringIncludes(text, "Server s3 is gone, and new runs at its address");
  assertStringIncludes(command!, "trilog cluster replace-manager s3 new=s3:9001");
  assertEquals(command!.split("--bootstrap ")[1], "s1:9001,s2:9001,s3:9001");
  assertEquals(explainCluster(evidence).at(-1)!.advice, "Replace the missing broker");
});
