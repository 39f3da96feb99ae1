// The handlers have a module of their own, so that a test can import them without starting a worker.

import { isUtf8 } from "node:buffer";
import { readFile } from "node:fs/promises";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { PermanentError, type QueueJob } from "trilog";

const { MAIL_URL, STEP_MS = "500" } = process.env;
const LINES_PER_STEP = 100;
const MAX_WORD_LENGTH = 40;

export async function countWords(job: QueueJob<{ upload: string }>) {
  const bytes = await readFile(`uploads/${job.data.upload}`);
  if (!isUtf8(bytes)) throw new PermanentError("The file is not a text in UTF-8");
  const lines = bytes.toString().toLowerCase().split("\n");
  const tally = new Map<string, number>();
  let words = 0;
  for (let at = 0; at < lines.length; at += LINES_PER_STEP) {
    job.progress({ percent: 100 * at / lines.length });
    for (const [word] of lines.slice(at, at + LINES_PER_STEP).join("\n").matchAll(/\p{L}+/gu)) {
      tally.set(word, (tally.get(word) ?? 0) + 1);
      words += 1;
    }
    // The pause stands for slow work, and leaves you time to kill something.
    await sleep(Number(STEP_MS), null, { signal: job.signal });
  }
  const commonest = [...tally].sort((left, right) => right[1] - left[1]).slice(0, 5)
    .map(([word, count]) => ({ word: word.slice(0, MAX_WORD_LENGTH), count }));
  return { words, commonest };
}

/** Sends an e-mail through the provider at MAIL_URL, or prints it if there is none. */
export async function send(job: QueueJob<{ to: string; subject: string }>) {
  if (MAIL_URL === undefined) return console.log(`To ${job.data.to}: ${job.data.subject}`);
  job.log("posting the e-mail for", job.data.to);
  const response = await fetch(MAIL_URL, {
    method: "POST",
    // A job can run twice. The provider recognises the second request by this key.
    headers: { "content-type": "application/json", "idempotency-key": job.idempotencyKey },
    body: JSON.stringify(job.data),
    signal: job.signal,
  });
  const reason = `The provider answered ${response.status}: ${await response.text()}`;
  if (response.status === 422) throw new PermanentError(reason);
  if (!response.ok) throw new Error(reason);
}
