/** These tests check the `/metrics` route. */

import { assert, assertEquals } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { metadataMethod } from "../../../lib/protocol/mod.ts";
import { singleSampleFamily } from "../../base/metric_family.ts";
import { Api } from "./api_fixture.ts";

/** Parses Prometheus text into samples by name and labels. Throws on an invalid line. */
function samplesOf(text: string): Map<string, number> {
  const samples = new Map<string, number>();
  const families = new Set<string>();
  for (const line of text.trimEnd().split("\n")) {
    const type = /^# TYPE (\S+) (counter|gauge|histogram)$/.exec(line);
    if (type !== null) {
      assert(!families.has(type[1]), `${type[1]} comes once`);
      families.add(type[1]);
    }
    if (line.startsWith("#")) continue;
    const match = /^([a-z_]+(?:\{(?:[a-z_]+="(?:[^"\\]|\\.)*",?)*\})?) (\S+)$/.exec(line);
    if (match === null) throw new Error(`not a sample: ${line}`);
    assert(!samples.has(match[1]), `${match[1]} comes once`);
    samples.set(match[1], Number(match[2]));
  }
  return samples;
}

/** Makes the metadata list one manager and these brokers. */
function showServers(api: Api, names: readonly string[], port = 2): void {
  const { request } = api.client.managers;
  const server = (id: string, port = 1) => ({ id, replicaId: `r-${id}`, address: `${id}:${port}` });
  Object.assign(api.client.managers, {
    request: (...given: Parameters<typeof request>) => {
      if (given[0].name !== metadataMethod.name) return request(...given);
      const managers = [{ ...server("m1"), leader: true }];
      const brokers = names.map((id) => ({ ...server(id, port), rack: "", alive: true }));
      return Promise.resolve({ clusterId: "c", version: 1, topics: [], brokers, managers });
    },
  });
}

Deno.test("metrics of all servers come as one text, and a server without an answer is down", async () => {
  const metrics = (address: string) =>
    address === "b2:2"
      ? Promise.reject(new TrilogError("unavailable", "Cannot reach b2: test"))
      : Promise.resolve([
        singleSampleFamily("counter", "trilog_things_total", "Things.", address.length),
      ]);
  const api = await Api.start({ observation: { metrics } });
  // One broker has the name of the manager.
  showServers(api, ["b1", "b2", "m1"]);
  await api.ask("GET /health");
  await api.ask("GET /nothing");
  const { status, headers, body } = await api.raw("GET /metrics");
  assertEquals(status, 200);
  assertEquals(headers["content-type"], "text/plain; version=0.0.4; charset=utf-8");
  const samples = samplesOf(body);
  assertEquals(samples.get('trilog_up{server="m1",role="manager"}'), 1);
  assertEquals(samples.get('trilog_up{server="b1",role="broker"}'), 1);
  assertEquals(samples.get('trilog_up{server="b2",role="broker"}'), 0);
  assertEquals(samples.get('trilog_things_total{server="b1",role="broker"}'), 4);
  assertEquals(samples.get('trilog_things_total{server="b2",role="broker"}'), undefined);
  const things = ["manager", "broker"].map((role) =>
    samples.get(`trilog_things_total{server="m1",role="${role}"}`)
  );
  assertEquals(things, [4, 4]);
  const route = (name: string, http: number) =>
    samples.get(
      `trilog_http_requests_total{server="m1",role="manager",route="${name}",status="${http}"}`,
    );
  assertEquals([route("GET /health", 200), route("other", 404)], [1, 1]);
  const seconds =
    'trilog_http_request_seconds_count{server="m1",role="manager",route="GET /health"}';
  assertEquals(samples.get(seconds), 1);
  // At the manager's address the broker is part of the same server.
  showServers(api, ["m1"], 1);
  const shared = samplesOf((await api.raw("GET /metrics")).body);
  assertEquals(shared.get('trilog_up{server="m1",role="server"}'), 1);
  assertEquals([...shared.keys()].filter((key) => /^trilog_up/.test(key)).length, 1);
});

Deno.test("other work goes on while the metrics of thousands of partitions are written", async () => {
  const families = Array.from(
    { length: 50 },
    (_, at) => ({
      ...singleSampleFamily("gauge", `trilog_${at}`, "", at),
      samples: new Array(3_000).fill({ suffix: "", labels: ["topic", "mail"], value: at }),
    }),
  );
  const api = await Api.start({ observation: { metrics: () => Promise.resolve(families) } });
  showServers(api, ["b1", "b2"]);
  let turns = 0;
  const count = () => {
    turns += 1;
    if (turns < 50) api.client.clock.nextTurn(count);
  };
  api.client.clock.nextTurn(count);
  const { body } = await api.raw("GET /metrics");
  assert(body.includes("trilog_49"));
  assertEquals(turns, 50);
});

Deno.test("unknown paths do not create new time series", async () => {
  const api = await Api.start();
  for (let at = 0; at < 50; at += 1) await api.ask(`GET /nothing/${at}`);
  const [requests] = api.api.counts.families();
  assertEquals(requests.samples.map(({ labels, value }) => [...labels, value]), [
    ["route", "other", "status", "404", 50],
  ]);
});
