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
  const poll = timed(POLL);
  await api.settle(brokers[2].broker!.stop());
  assertEquals((await poll).silent, [brokers[2].address]);
  assert((await poll).seconds < 10);
  assert((await timed(`${POLL}&known=${brokers[2].address}`)).seconds > 19);
});

Deno.test("a poll ends at a stop", async () => {
  const { api, timed } = await start(3);
  const stop = new AbortController();
  api.client.clock.after(3_000, () => stop.abort());
  assertEquals(Math.round((await timed(POLL, { stopSignal: () => stop.signal })).seconds), 3);
});

Deno.test("a stream reports at once, at each change and within a minute, until a stop", async () => {
  const { api, brokers } = await start(3);
  const stop = new AbortController();
  const details = { headers: { accept: "text/event-stream" }, stopSignal: () => stop.signal };
  const { headers, parts } = await api.raw("GET /brokers/silent", details);
  assertEquals(headers["trilog-server"], brokers[0].address);
  const next = async (withinMs: number) => {
    const { value } = await api.cluster.settle(parts.next(), withinMs);
    const { silent, seconds_since_return } = JSON.parse(value.slice("data:".length));
    return [silent, seconds_since_return];
  };
  assertEquals((await next(100))[0], []);
  brokers[2].process.pause();
  assertEquals((await next(2_000))[0], [brokers[2].address]);
  brokers[2].process.resume();
  assertEquals(await next(2_000), [[], 0]);
  assertEquals(await next(55_000), [[], 50]);
  stop.abort();
  assert((await api.cluster.settle(parts.next(), 100)).done);
});

Deno.test("a server that no peer could report has no name", async () => {
  const { api } = await start(1);
  assertEquals((await api.ask("GET /topics")).headers["trilog-server"], undefined);
  const { silent, level } = await api.another().ask(POLL);
  assertEquals([silent, level], [[], null]);
});
