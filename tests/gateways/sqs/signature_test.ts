/** These tests check who may send SQS requests. */

import { assert, assertEquals, assertNotEquals, assertRejects } from "@std/assert";
import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { clusterKeys } from "../../../lib/consensus/net/handshake/keys.ts";
import { Access } from "../../../lib/protocol/access/access.ts";
import { secretKeyOf, TOKEN_ACCESS_KEY } from "../../../lib/protocol/access/secret_keys.ts";
import { auditMethod, userKeyMethod, type UserRecord } from "../../../lib/protocol/mod.ts";
import { SecuredCluster } from "../../protocol/access/secured_cluster.ts";
import { httpRequest, jsonRequest, signed, withHeaders } from "./requests.ts";
import { PEER_KEY, WireFixture } from "./wire_fixture.ts";

const TOKEN = "example-secret";
const MISMATCH = "403 SignatureDoesNotMatch";
const PURGE = jsonRequest("PurgeQueue", { QueueUrl: "q" });

function userWith(password: string): UserRecord {
  const key = utf8(password);
  const verifier = { salt: key, iterations: 4_096, storedKey: key, serverKey: key };
  const verifiers = { "sha-256": verifier, "sha-512": verifier };
  return { name: "shop", verifiers, grants: [{ right: "admin", topics: "q" }], createdAtMs: 0 };
}

function secretOf({ name, verifiers }: UserRecord): string {
  return secretKeyOf(PEER_KEY, name, verifiers);
}

Deno.test("sqs: signatures that botocore made are accepted", async () => {
  const wire = new WireFixture({ clientToken: TOKEN });
  const [time, credential] = [
    "20261227T051954Z",
    "trilog~client/20261227/eu-west-1/sqs/aws4_request",
  ];
  const signature = (names: string, digest: string) => ({
    "x-amz-date": time,
    authorization:
      `AWS4-HMAC-SHA256 Credential=${credential}, SignedHeaders=${names}, Signature=${digest}`,
  });
  const post = withHeaders(jsonRequest("GetQueueUrl", { QueueName: "é" }), {
    "content-type": "application/x-amz-json-1.0",
    "x-note": "a   b",
    ...signature(
      "content-type;host;x-amz-date;x-amz-target;x-note",
      "35e93e712906954bc929519ab5cf0a8b5cc86be3010ed4316ffeab2ecf281627",
    ),
  });
  const get = httpRequest(
    "GET",
    "/1/a%20b?Action=SendMessage&MessageBody=a+b%2Bc%2A%C3%A9~%28%21%29&A.1=x&A=&A-1=y",
    signature(
      "host;x-amz-date",
      "02cab847f1ab189e084c4ff82669e32abd72e5f7a5b9f4351b1d20a09f2d234f",
    ),
  );
  const presigned = httpRequest(
    "GET",
    "/1/q?Action=PurgeQueue&X-Amz-Algorithm=AWS4-HMAC-SHA256&" +
      `X-Amz-Credential=${encodeURIComponent(credential)}&X-Amz-Date=${time}&X-Amz-Expires=60&` +
      "X-Amz-SignedHeaders=host&" +
      "X-Amz-Signature=f0ff2a6f7ce627d99cf379b037fc2e737635507b2a0b2384a6b15a813091ec1e",
  );
  for (const request of [post, get, presigned]) {
    assertEquals(await wire.outcome(request), "200");
    const { principal, region } = wire.lastCall.context;
    assertEquals([principal, region], [{ kind: "client" }, "eu-west-1"]);
  }
  wire.nowMs += 60_000;
  assertEquals([await wire.outcome(get), await wire.outcome(presigned)], ["200", MISMATCH]);
});

Deno.test("sqs: a signature of botocore with a Date header and a repeated header is accepted", async () => {
  const wire = new WireFixture({ clientToken: TOKEN });
  wire.nowMs = Date.parse("2026-12-28T12:25:48Z");
  const request = withHeaders(PURGE, {
    date: "Mon, 28 Dec 2026 12:25:48 -0000",
    "x-note": "b  c, a, d",
    authorization:
      "AWS4-HMAC-SHA256 Credential=trilog~client/20261228/eu-west-1/sqs/aws4_request, " +
      "SignedHeaders=date;host;x-amz-target;x-note, " +
      "Signature=5d275700392bf33b693d6eec4cec05adcb40f9ebb3e9612fe50e118dd411b1f9",
  });
  const sent = (...rawHeaders: string[]) => wire.outcome({ ...request, rawHeaders });
  assertEquals(await sent("X-Note", "b  c", "x-note", "a, d"), "200");
  assertEquals(await sent("X-Note", "a, d", "x-note", "b  c"), MISMATCH);
  wire.nowMs += 16 * 60_000;
  assertEquals(await sent("X-Note", "b  c", "x-note", "a, d"), MISMATCH);
});

Deno.test("sqs: a request that was changed, is old or is not signed is refused", async () => {
  const wire = new WireFixture({ clientToken: TOKEN });
  const sign = (request = PURGE, offsetMs = 0, service = "sqs") =>
    signed(request, TOKEN_ACCESS_KEY, TOKEN, wire.nowMs + offsetMs, service);
  const valid = sign();
  assertEquals(await wire.outcome(valid), "200");
  assertEquals(await wire.outcome(sign(PURGE, -14 * 60_000)), "200");
  const deleteQueue = { "x-amz-target": "AmazonSQS.DeleteQueue" };
  const wrong = [
    { ...valid, body: utf8('{"QueueUrl":"r"}') },
    { ...valid, path: "/1/r" },
    { ...valid, query: "a=1" },
    withHeaders(valid, deleteQueue),
    withHeaders(valid, { host: "other" }),
    sign(PURGE, -16 * 60_000),
    sign(PURGE, 16 * 60_000),
    sign(PURGE, 0, "s3"),
    signed(PURGE, TOKEN_ACCESS_KEY, "wrong", wire.nowMs),
    signed(PURGE, "nobody", TOKEN, wire.nowMs),
  ];
  for (const request of wrong) assertEquals(await wire.outcome(request), MISMATCH);
  const incomplete = [
    withHeaders(sign(httpRequest("POST", "/", {}, '{"QueueUrl":"q"}')), deleteQueue),
    withHeaders(valid, { "x-amz-date": "20261399T000000Z" }),
    withHeaders(valid, { authorization: valid.headers.authorization!.slice(0, -1) }),
    withHeaders(valid, { authorization: "AWS4-HMAC-SHA256" }),
  ];
  for (const request of incomplete) {
    assertEquals(await wire.outcome(request), "400 IncompleteSignature");
  }
  assertEquals(await wire.outcome(PURGE), "403 MissingAuthenticationToken");
  assertEquals(wire.calls.length, 2);
});

Deno.test("sqs: an open cluster accepts any key until it has a user", async () => {
  const wire = new WireFixture();
  const requests = [
    signed(PURGE, "any", "thing", 0),
    signed(PURGE, TOKEN_ACCESS_KEY, "", wire.nowMs),
  ];
  for (const request of [PURGE, ...requests]) assertEquals(await wire.outcome(request), "200");
  wire.access.setUsers(1, [userWith("a")]);
  for (const request of requests) assertEquals(await wire.outcome(request), MISMATCH);
});

Deno.test("sqs: a new password revokes a key, also during a long poll", async () => {
  const wire = new WireFixture();
  const [before, after] = [userWith("a"), userWith("b")];
  const send = (user: UserRecord) =>
    wire.outcome(signed(PURGE, "shop", secretOf(user), wire.nowMs));
  wire.access.setUsers(1, [before]);
  assertEquals(await send(before), "200");
  assertEquals(wire.lastCall.context.principal, { kind: "user", name: "shop" });
  wire.answer = ({ authorize }) => {
    authorize("consume", "q");
    wire.access.setUsers(2, [after]);
    authorize("consume", "q");
  };
  assertEquals(await send(before), "403 AccessDenied");
  assertEquals([await send(before), await send(after)], [MISMATCH, "200"]);
  assertNotEquals(secretKeyOf(clusterKeys("new").peer, "shop", after.verifiers), secretOf(after));
});

Deno.test("sqs: a server that may not know a user yet answers 503", async () => {
  const access = new Access(false);
  const wire = new WireFixture({ access, clientToken: TOKEN });
  const request = signed(PURGE, "shop", secretOf(userWith("a")), wire.nowMs);
  assertEquals(await wire.outcome(request), "503 ServiceUnavailable");
  assertEquals(await wire.outcome(signed(PURGE, TOKEN_ACCESS_KEY, TOKEN, wire.nowMs)), "200");
  access.setUsers(1, [userWith("old")]);
  access.isCurrent = () => false;
  assertEquals(await wire.outcome(request), "503 ServiceUnavailable");
});

Deno.test("sqs: users read their own keys, and the audit log records it", () =>
  SecuredCluster.run(async (cluster) => {
    const shop = await cluster.addUser("shop");
    const { secretKey } = await shop.ask(userKeyMethod, { user: "shop" });
    const verifiers = cluster.broker.access.find("shop")!;
    assertEquals(secretKey, secretKeyOf(clusterKeys("").peer, "shop", verifiers));
    const missing = () => cluster.root.ask(userKeyMethod, { user: "nobody" });
    await assertRejects(missing, TrilogError, "there is no such user");
    const { entries } = await cluster.root.ask(auditMethod, { consistency: "linearizable" });
    assert(entries.some(({ who, act }) => who === "shop" && act === "read the key of user shop"));
  }));
