import { assertEquals, assertRejects } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { Dispatcher } from "../../../lib/queue/kafka/dispatcher.ts";
import { readResponse, writeRequest } from "../../../lib/queue/kafka/frames.ts";
import { FRAME_LENGTH_BYTES } from "../../../lib/queue/kafka/wire.ts";
import { PEER } from "./peer.ts";
import type { ApiName, Asked } from "../../../lib/queue/kafka/messages/mod.ts";

const header = { version: 0, correlationId: 7 };

const dispatcher = new Dispatcher({
  DeleteTopics: ({ topicNames }, { clientId, version }) => ({
    responses: topicNames.map((name) => ({ name: `${name} ${clientId}`, errorCode: version })),
  }),
  Produce: () => null,
});

/** The frame that a request is answered with, without its length; null: none. */
async function respond<Name extends ApiName>(
  name: Name,
  version: number,
  request: Asked<Name>,
  by = dispatcher,
): Promise<Uint8Array | null> {
  const frame = writeRequest(name, { version, correlationId: 7, clientId: "me" }, request);
  const answer = await by.respond(frame.subarray(FRAME_LENGTH_BYTES), PEER);
  return answer === null ? null : answer.subarray(FRAME_LENGTH_BYTES);
}

async function ask<Name extends ApiName>(
  name: Name,
  version: number,
  request: Asked<Name>,
  by = dispatcher,
) {
  return readResponse(name, { ...header, version }, (await respond(name, version, request, by))!);
}

Deno.test("a request reaches its handler, and the answer has its version", async () => {
  const { responses } = await ask("DeleteTopics", 3, { topicNames: ["logs"], timeoutMs: 1 });
  assertEquals(responses.map(({ name, errorCode }) => [name, errorCode]), [["logs me", 3]]);
});

Deno.test("a handler may leave a request without a response", async () => {
  assertEquals(await respond("Produce", 0, { acks: 0, timeoutMs: 1, topicData: [] }), null);
});

Deno.test("ApiVersions names the versions of the apis that have a handler", async () => {
  assertEquals(await ask("ApiVersions", 3, {}), {
    errorCode: 0,
    apiKeys: [
      { apiKey: 0, minVersion: 0, maxVersion: 13 },
      { apiKey: 18, minVersion: 0, maxVersion: 5 },
      { apiKey: 20, minVersion: 0, maxVersion: 6 },
    ],
    throttleTimeMs: 0,
  });
});

Deno.test("clients are offered what the cluster's level has, not what this broker knows", async () => {
  for (const [level, maxVersion] of [[1, 2], [2, 4]]) {
    const handlers = { DescribeConfigs: () => null };
    const { apiKeys } = await ask("ApiVersions", 0, {}, new Dispatcher(handlers, () => level));
    const describeConfigs = apiKeys.find(({ apiKey }) => apiKey === 32);
    assertEquals(describeConfigs, { apiKey: 32, minVersion: 0, maxVersion });
  }
});

Deno.test("an unknown version of ApiVersions is answered in version 0, with the versions", async () => {
  const frame = await respond("ApiVersions", 6, {});
  const { errorCode, apiKeys } = readResponse("ApiVersions", header, frame!);
  assertEquals([errorCode, apiKeys.length], [35, 3]);
});

Deno.test("any other api or version that is not spoken closes the connection", async () => {
  const cases = [["Produce", 14], ["Heartbeat", 0]] as const;
  for (const [name, version] of cases) {
    const request = {
      acks: 0,
      timeoutMs: 0,
      topicData: [],
      groupId: "",
      generationId: 0,
      memberId: "",
    };
    const { message } = await assertRejects(() => respond(name, version, request), TrilogError);
    const state = `version ${version} of ${name} is not spoken here`;
    assertEquals(message, `Cannot answer Kafka client: ${state}`);
  }
});

Deno.test("a client that takes this broker for another one is told to look again", async () => {
  const isAnother = ({ clusterId }: { clusterId: string | null }) => clusterId === "other";
  const strict = new Dispatcher({}, undefined, isAnother);
  const errorCode = async (clusterId: string | null) =>
    (await ask("ApiVersions", 5, { clusterId }, strict)).errorCode;
  assertEquals([await errorCode(null), await errorCode("other")], [0, 129]);
});
