/** These tests check that the library's errors name its own options, and not the flags of commands. */

import { assert, assertEquals } from "@std/assert";
import { flagsOutsidePhrases } from "../support/flags_in_texts.ts";
import { failure, scenario } from "../coordinator/jobs/results/scenario.ts";

/**
 * No application reads these flags as its own. They are the servers' or an administrator's, only
 * commands print them, or their text names the library's form too.
 */
const OTHER_TEXTS = [
  "lib/base/levels.ts: --max-level",
  "lib/base/levels.ts: --raise",
  "lib/base/tls_rejection.ts: --tls-ca",
  "lib/client/connection/missing_topics.ts: --until-done",
  "lib/client/jobs/group_configuration.ts: --retention-bytes",
  "lib/client/jobs/group_configuration.ts: --retention-time",
  "lib/protocol/jobs/job_address.ts: --id",
  "lib/client/queues/queue_deletion.ts: --to",
  "lib/client/queues/queue_setup.ts: --only",
  "lib/client/queues/queue_setup.ts: --partitions",
  "lib/client/queues/queue_setup.ts: --until-done",
  "lib/client/queues/worker_needs.ts: --partitions",
  "lib/client/queues/worker_needs.ts: --until-done",
  "lib/client/store/store_backup.ts: --without-keys",
  "lib/protocol/jobs/work.ts: --drop",
];

Deno.test("every flag in the library's texts is in a phrase", () => {
  const flags = flagsOutsidePhrases("lib/client/mod.ts");
  assertEquals(flags.filter((flag) => !OTHER_TEXTS.includes(flag)), []);
});

Deno.test("the errors of the library and of servers advise an application to use its methods", () =>
  scenario(async ({ client }) => {
    await failure(client.enqueue("t", 1), "no_such_topic", 'client.createTopic("t")');
    await client.createTopic("t", { retentionMs: 60_000 });
    await failure(
      client.enqueue("t", 1, { delayMs: 90_000 }),
      "invalid_argument",
      "retentionMs: 0",
    );
    const large = client.enqueue("t", "x".repeat(2 ** 20 + 1));
    const { stack } = await failure(large, "message_too_large", '("t", { maxMessageBytes })');
    assert(!stack.includes("--max-message-bytes"));
    await failure(client.enqueue("-t", 1), "no_such_topic", 'client.createTopic("-t")');
    await client.createTopic("-t", { retentionMs: 60_000 });
    const delayed = client.enqueue("-t", 1, { delayMs: 90_000 });
    await failure(delayed, "invalid_argument", 'alterTopic("-t", { retentionMs: 0 })');
    const queue = client.queue("q", { keepResultsMs: 0 });
    await failure(
      (await queue.add(1)).result(),
      "results_not_kept",
      "keepResultsMs with configure",
    );
  }));
