/** These tests check the hints that `trilog job` gives for a wrong or missing group. */

import { assertStringIncludes, assertThrows } from "@std/assert";
import { TrilogError } from "../../lib/base/errors.ts";
import { signalJob } from "../../lib/cli/job/job_signal.ts";
import { cancelJobs, retryJobs, showJob } from "../../lib/cli/job/jobs.ts";
import { noSuchWorkGroup } from "../../lib/protocol/jobs/work.ts";

Deno.test("an address in place of the group is reported as a missing group", () => {
  const invocation = { flags: {}, rawFlags: {}, args: { group: "mail/0/7" } } as never;
  const commands = { show: showJob, retry: retryJobs, cancel: cancelJobs, signal: signalJob };
  for (const [name, run] of Object.entries(commands)) {
    const advice = `before the address, as in trilog job ${name} mail mail/0/7`;
    assertThrows(() => run(invocation), TrilogError, advice);
  }
});

Deno.test("the refusal of an unknown work group says how to list the groups", () => {
  assertStringIncludes(noSuchWorkGroup("mail").message, "trilog group list");
});
