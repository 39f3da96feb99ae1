/** These tests check the long poll for silent servers, and the header that names a server. */

import { assert, assertEquals } from "@std/assert";
import { Api } from "./api_fixture.ts";

const POLL = "GET /brokers/silent?wait_seconds=20";

async function start(brokers: number) {
  const api = await Api.start({ cluster: { brokers }, clusterId: () => "c", hasWitness: true });
  await api.sleep(2_000);
  const timed = async (line: string, details = {}) => {
    const startMs = api.client.clock.monotonicMs();
    const response = await api.ask(line, undefined, details);
    return { ...response, seconds: (api.client.clock.monotonicMs() - startMs) / 1_000 };
  };
  return { api, timed, brokers: api.cluster.deployment.brokers };
}

Deno.test("a poll waits until the list of silent servers differs from the known one", async () => {
  const { api, timed, brokers } = await start(3);
  const quiet = await timed(POLL);
  assertEquals([quiet.silent, Math.round(quiet.seconds)], [[], 20]);
  assertEquals(quiet.headers["trilog-server"], brokers[0].address);
  assertEquals(quiet.level, brokers[0].broker!.level);
  const poll = timed(`${POLL}&server=${brokers[0].address}`);
  await api.settle(brokers[2].broker!.stop());
  assertEquals((await poll).silent, [brokers[2].address]);
  assert((await poll).seconds < 10);
  assert((await timed(`${POLL}&known=${brokers[2].address}`)).seconds > 19);
});

Deno.test("a poll ends at a stop, and does not wait at a server that it does not name", async () => {
  const { api, timed } = await start(3);
  assert((await timed(`${POLL}&server=other`)).seconds < 1);
  const stop = new AbortController();
  api.client.clock.after(3_000, () => stop.abort());
  assertEquals(Math.round((await timed(POLL, { stopSignal: () => stop.signal })).seconds), 3);
});

Deno.test("a server that no peer could report has no name", async () => {
  const { api } = await start(1);
  assertEquals((await api.ask("GET /topics")).headers["trilog-server"], undefined);
  const { silent, level } = await api.another().ask(POLL);
  assertEquals([silent, level], [[], null]);
});
