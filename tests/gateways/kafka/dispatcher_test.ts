/** These tests check how the dispatcher routes requests and negotiates API versions. */

import { assertEquals, assertRejects } from "@std/assert";
import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import { createLogger } from "../../../lib/base/logging/logger.ts";
import { RefusedVersionLog } from "../../../lib/gateways/kafka/refused_versions.ts";
import { VirtualClock } from "../../support/virtual_time.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { Dispatcher } from "../../../lib/gateways/kafka/dispatcher.ts";
import { readResponse, writeRequest } from "../../../lib/gateways/kafka/wire/frames.ts";
import { FRAME_LENGTH_BYTES } from "../../../lib/gateways/kafka/wire/wire.ts";
import { dispatch, PEER } from "./peer.ts";

const dispatcher = new Dispatcher({
  DeleteTopics: ({ topicNames }, { clientId, version }) => ({
    responses: topicNames.map((name) => ({ name: `${name} ${clientId}`, errorCode: version })),
  }),
  Produce: () => null,
});

const header = { version: 0, correlationId: 7, clientId: null };

/**
 * Returns the response to a frame, or null if there is none. Both frames include their length
 * prefix.
 */
const respond = (frame: Uint8Array) => dispatcher.respond(frame.subarray(FRAME_LENGTH_BYTES), PEER);

Deno.test("a request reaches its handler, and the response has the same version", async () => {
  const request = { topicNames: ["logs"], timeoutMs: 1 };
  const { responses } = await dispatch(dispatcher, "DeleteTopics", 3, request);
  assertEquals(responses.map(({ name, errorCode }) => [name, errorCode]), [["logs test", 3]]);
});

Deno.test("a handler may leave a request without a response", async () => {
  const request = writeRequest("Produce", header, { acks: 0, timeoutMs: 1, topicData: [] });
  assertEquals(await respond(request), null);
});

Deno.test("ApiVersions lists the versions of the APIs that have a handler", async () => {
  const { finalizedFeatures } = await dispatch(dispatcher, "ApiVersions", 3, {});
  const names = finalizedFeatures?.map(({ name }) => name);
  assertEquals(names, ["group.version", "metadata.version", "share.version"]);
  assertEquals(await dispatch(dispatcher, "ApiVersions", 2, {}), {
    errorCode: 0,
    apiKeys: [
      { apiKey: 0, minVersion: 0, maxVersion: 13 },
      { apiKey: 18, minVersion: 0, maxVersion: 5 },
      { apiKey: 20, minVersion: 0, maxVersion: 6 },
    ],
    throttleTimeMs: 0,
  });
});

Deno.test("an unknown version of ApiVersions is answered in version 0, with the versions", async () => {
  const frame = await respond(writeRequest("ApiVersions", { ...header, version: 6 }, {}));
  const { errorCode, apiKeys } = readResponse("ApiVersions", header, frame!.subarray(4));
  assertEquals([errorCode, apiKeys.length], [35, 3]);
});

Deno.test("any other unsupported API or version closes the connection", async () => {
  const produce = { acks: 0, timeoutMs: 0, topicData: [] };
  const request = { ...produce, groupId: "", generationId: 0, memberId: "" };
  for (const [name, version] of [["Produce", 14], ["Heartbeat", 0]] as const) {
    const ask = () => dispatch(dispatcher, name, version, request);
    const { message } = await assertRejects(ask, TrilogError);
    const state = `version ${version} of ${name} is not supported`;
    assertEquals(message, `Cannot answer Kafka client: ${state}`);
  }
});

Deno.test("a client that expects a different broker is asked to bootstrap again", async () => {
  const isAnother = ({ clusterId }: { clusterId: string | null }) => clusterId === "other";
  const strict = new Dispatcher({}, isAnother);
  const errorCode = async (clusterId: string | null) =>
    (await dispatch(strict, "ApiVersions", 5, { clusterId })).errorCode;
  assertEquals([await errorCode(null), await errorCode("other")], [0, 129]);
});

Deno.test("a refused version is logged once a minute for each request, whatever the client's id", async () => {
  const [clock, lines] = [new VirtualClock(), []];
  const write = (_line: string, fields: object) => lines.push(fields);
  const log = new RefusedVersionLog(
    createLogger({ level: "warn", format: "text", clock, write }),
    clock,
  );
  const logging = new Dispatcher({}, undefined, (request) => log.write(request));
  const refuse = (key: number, clientId: string, length = clientId.length) => {
    const frame = Uint8Array.of(0, key, 0, 0, 0, 0, 0, 1, 0, length, ...utf8(clientId));
    return assertRejects(() => logging.respond(frame, PEER), TrilogError, "is not supported");
  };
  await refuse(8, `a\n${"b".repeat(200)}`);
  await refuse(8, "another");
  await refuse(200, "cut off", 100);
  await refuse(201, "unknown too");
  await clock.run(60_000);
  await refuse(8, "later");
  assertEquals(
    lines.map((
      { request, version, supported, clientId },
    ) => [request, version, supported, clientId]),
    [
      ["OffsetCommit", 0, "1 to 10", `"a\\u{a}${"b".repeat(58)}"...`],
      ["API 200", 0, "none", '""'],
      ["OffsetCommit", 0, "1 to 10", '"later"'],
    ],
  );
});
