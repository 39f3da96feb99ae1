/** This test checks that `trilog job show` prints no text of a user unescaped. */

import { assertEquals } from "@std/assert";
import { timelineLines } from "../../lib/cli/job/job_timeline.ts";

Deno.test("a timeline escapes every text that a job has stored", () => {
  const text = "a\u202e\u001bb";
  const value = JSON.stringify(text);
  const ending = { state: "done", value, error: text, isOmitted: false };
  const children = [{ group: "g", isSent: true, ending, offset: null }];
  const step = { name: text, startedAtMs: 1, endedAtMs: 2, attempt: 1, value, signals: [text] };
  const steps = [{ ...step, kind: "step", children: null }, {
    ...step,
    kind: "children",
    children,
  }];
  const signals = [{ name: text, value, atMs: 3 }];
  const job = { state: "suspended", errors: [{ attempt: 1, atMs: 2, message: text }] };
  const lines = timelineLines(job, { steps, signals }, 4, Infinity);
  assertEquals(lines.filter((line) => line.startsWith("children of")).length, 1);
  assertEquals(lines.filter((line) => /[\p{Cc}\p{Cf}]/u.test(line)), []);
});

Deno.test("a timeline has the command that retries each dead child", () => {
  const ending = { state: "dead", value: null, error: "no", isOmitted: false };
  const child = { group: "mail.send", topic: "mail", partition: 0, isSent: true, ending };
  const children = [{ ...child, offset: 6 }, { ...child, offset: 7, awaitsRetry: true }];
  const steps = [{ name: "all", kind: "children", startedAtMs: 1, endedAtMs: null, children }];
  const lines = timelineLines({ state: "suspended", errors: [] }, { steps, signals: [] }, 4, 100);
  assertEquals(
    lines.filter((line) => line.includes("trilog")).map((line) => line.trim()),
    ["trilog job retry mail.send mail/0/7"],
  );
});
