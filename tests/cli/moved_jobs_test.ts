/** `trilog topic alter --partitions` is refused while it would duplicate or reorder jobs. */

import { refuseMovedJobs } from "../../lib/cli/topic/moved_jobs.ts";
import { failure, smallScenario } from "../coordinator/jobs/results/scenario.ts";

Deno.test("a topic gets no partitions until its job ids have expired", () =>
  smallScenario(async ({ client, wait }) => {
    await client.createTopic("mail");
    await refuseMovedJobs(client, "mail");
    await client.enqueue("mail", "hello", { id: "a", uniqueForMs: 1_000 });
    await failure(refuseMovedJobs(client, "mail"), "invalid_argument", "it remembers job ids");
    await wait(90_000);
    await refuseMovedJobs(client, "mail");
  }));

Deno.test("a topic gets no partitions until the jobs of its ordered group have finished", () =>
  smallScenario(async ({ client }) => {
    await client.createTopic("mail");
    await client.enqueue("mail", "hello", { key: "ada" });
    await client.jobs("plain").configure({ topics: ["mail"] });
    await refuseMovedJobs(client, "mail");
    await client.jobs("plain").delete();
    await client.jobs("sorted").configure({ topics: ["mail"], ordered: true });
    await failure(refuseMovedJobs(client, "mail"), "invalid_argument", "overtake 1 unfinished job");
    await client.jobs("sorted").cancel({ topic: "mail" });
    await refuseMovedJobs(client, "mail");
  }));

Deno.test("a check that fails refuses the partitions", () =>
  smallScenario(async ({ client }) => {
    await failure(refuseMovedJobs(client, "none"), "no_such_topic", "could not be checked");
  }));
