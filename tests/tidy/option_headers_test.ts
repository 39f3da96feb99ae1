/** This test checks that the libraries for TypeScript and Python hide the same headers from handlers. */

import { assertEquals } from "@std/assert";
import { OPTION_HEADERS } from "../../lib/client/queues/queue_job.ts";
import { SENT_HEADER } from "../../lib/protocol/jobs/job_messages.ts";

Deno.test("both libraries leave the same headers out of a job's headers", () => {
  const source = Deno.readTextFileSync(new URL("../../python/src/trilog/_job.py", import.meta.url));
  const [, items] = /^_OPTION_HEADERS = \{([^}]*)\}/m.exec(source)!;
  const names = items.match(/[\w-]+/g)!.map((item) => item === "SENT_HEADER" ? SENT_HEADER : item);
  assertEquals(names.toSorted(), OPTION_HEADERS.toSorted());
});
