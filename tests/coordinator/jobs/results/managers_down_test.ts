/** This test starts a program while the managers have no majority and the brokers run. */

import { assertEquals } from "@std/assert";
import { topicHandlers } from "../../../../lib/gateways/http/routes/topic_routes.ts";
import { failure, scenario } from "./scenario.ts";

const settings = { deadLetters: "dead", history: true };

Deno.test("a new program uses existing queues and events without a majority of the managers", () =>
  scenario(async ({ world, client: first, wait }) => {
    await first.queue("q", settings).add(1);
    await first.event("e").subscription("s").create();
    await wait(1_000);
    for (const manager of world.cluster.deployment.managers.slice(1)) manager.stop("kill");
    await wait(1_000);

    const { client } = world.newProgram();
    const [queue, event] = [client.queue("q", settings), client.event("e")];
    const received = Promise.withResolvers();
    const workers = [
      queue.process(({ data }) => data),
      event.subscription("s").process(({ data }) => received.resolve(data)),
    ];
    const [job] = await Promise.all([queue.add(2), event.publish(3)]);
    assertEquals([await job.result(), await received.promise], [2, 3]);

    const getTopic = (topic, headers) =>
      topicHandlers(client)["GET /topics/{topic}"](
        {
          headers,
          managers: client.managers,
          principal: { kind: "peer" },
          reauthorize() {},
          signal: () => new AbortController().signal,
          remainingMs: () => 5_000,
        },
        { topic },
      );
    const allowsStale = { "trilog-allow-stale": "true" };
    assertEquals((await getTopic("q", allowsStale)).status, 200);
    await Promise.all([
      client.queue("new").add(1),
      client.createTopic("q", { ifNotExists: true }),
      getTopic("q", {}),
      getTopic("new", allowsStale),
    ].map((call) => failure(call, "unavailable")));
    await Promise.all(workers.map((worker) => worker.stop()));
  }));
