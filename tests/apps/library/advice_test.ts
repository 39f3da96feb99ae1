/** These tests check that a node's errors and log lines advise a program, and not a server. */

import { assert, assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { issueCertificate, openAuthority } from "../../../lib/cli/tls/certificate_authority.ts";
import { until } from "../../consensus/net/helpers.ts";
import { flagsOutsidePhrases } from "../../support/flags_in_texts.ts";
import { Cluster, failure, newAddress, pay } from "./cluster.ts";
import { BankWithRetroactiveFee } from "./machines.ts";

/** A node of the library never prints these lines. */
const OTHER_TEXTS = [
  "lib/base/levels.ts: --max-level",
  "lib/base/levels.ts: --raise",
  "lib/base/platform/deno_win32.ts: --allow-ffi",
  "lib/base/tls_rejection.ts: --tls-ca",
  "lib/consensus/node/member_commands.ts: --peers",
  "lib/consensus/node/other_clusters.ts: --data",
  "lib/consensus/node/peer_list_warning.ts: --join",
  "lib/consensus/storage/directory/identity.ts: --max-level",
];

Deno.test("every flag in the texts of a node is in a phrase", () => {
  assertEquals(flagsOutsidePhrases("lib/apps/library/start_node.ts"), OTHER_TEXTS);
});

/** Repeats a read until its error has the text, which may take the node a few dials. */
async function failsWith(node, text) {
  for (let message = ""; !message.includes(text);) {
    ({ message } = await assertRejects(() => node.read(() => 0, { timeoutMs: 500 })));
  }
}

Deno.test("the errors of names, peers and members name options and methods", async () => {
  await using cluster = new Cluster("a");
  const a = await cluster.start("a", undefined, { bootstrap: true });
  await a.propose(pay(1));
  const peers = { ...cluster.peers, b: newAddress() };
  const b = await cluster.start("b", undefined, { peers });
  await failsWith(b, `first call addMember for b at ${peers.b} on a member`);
  await failure(a.addMember("a", peers.b), "invalid_membership", "call removeMember for a");
  await b.stop();
  const misnamed = cluster.start("c", undefined, {
    peers: { c: peers.b },
    directory: `${cluster.root}/b`,
  });
  const { stack } = await failure(misnamed, "invalid_argument", "Set the option name to b,");
  assert(!stack.includes("--id"));
});

Deno.test("a member that was removed while it was down is not promised that it will rejoin", async () => {
  await using cluster = new Cluster("abc");
  const [a, , c] = await cluster.startAll();
  await c.propose(pay(1));
  await c.stop();
  await a.removeMember("c");
  const restarted = cluster.start("c").then(({ closed }) => closed);
  const { message } = await failure(restarted, "superseded", "also call addMember");
  assert(!message.includes("will rejoin"), message);
});

Deno.test("members with different peers are told about the option", async () => {
  await using cluster = new Cluster("ab");
  const a = await cluster.start("a");
  await cluster.start("b", undefined, { peers: { ...cluster.peers, c: newAddress() } });
  await failsWith(a, "the option peers must name the same nodes");
});

Deno.test("a member of a cluster that forgets TLS says so in its errors and its log", async () => {
  await using cluster = new Cluster("ab");
  const folder = `${cluster.root}/tls`;
  const files = await issueCertificate(folder, await openAuthority(folder), "127.0.0.1", 2);
  const [ca, cert, key] = [`${folder}/ca.pem`, files.cert, files.key]
    .map((file) => Deno.readFileSync(file));
  const [a, b] = await cluster.startAll(undefined, { tls: { ca, cert, key } });
  await Promise.all([a.propose(pay(1)), b.propose(pay(1))]);
  await b.stop();
  const lines = [];
  const plain = await cluster.start("b", undefined, { log: (line) => lines.push(line) });
  await failsWith(plain, "this member needs the option tls too");
  await failsWith(a, "give the option tls to all members");
  await until(() => lines.some((line) => line.includes("this member lacks the option tls")));
});

Deno.test("a member that diverges is told the usual causes", async () => {
  await using cluster = new Cluster("abc");
  const [a, , c] = await cluster.startAll((name) =>
    name === "c" ? () => new BankWithRetroactiveFee() : undefined
  );
  await a.propose(pay(100), { id: "first" }).catch(() => {});
  const { message } = await failure(c.closed, "diverged", "an apply that is not deterministic");
  assertStringIncludes(message, "without raising the machine's version");
});

Deno.test("a read passes on its function's exception, and a stopped node is not retryable", async () => {
  await using cluster = new Cluster("a");
  const node = await cluster.start("a");
  await assertRejects(() => node.read((bank) => bank.missing.field), TypeError);
  await node.stop();
  assertEquals((await failure(node.propose(pay(1)), "shutting_down")).retryable, false);
});
