/**
 * This program checks the types that a queue infers from Zod, Valibot and ArkType, and that wrong
 * types fail. `npm_package_test.ts` compiles it against the installed package, and runs it.
 */

import { type } from "arktype";
import {
  Client,
  JobFailedError,
  type Queue,
  type QueueJob,
  type RunningStep,
  TrilogError,
} from "trilog";
import * as v from "valibot";
import { z } from "zod";

type Same<A, B> = (<T>() => T extends A ? 1 : 2) extends (<T>() => T extends B ? 1 : 2) ? true
  : false;
type ParametersOf<Q> = Q extends Queue<infer I, infer O, infer D, infer R> ? [I, O, D, R] : never;
/** Each input converts a text into a number, and each output a text into a date. */
type Converting = [{ days: string }, string, { days: number }, Date];

function convertingQueues(client: Client) {
  const zod = client.queue("zod", {
    input: z.object({ days: z.string().regex(/^\d+$/).transform(Number) }),
    output: z.iso.datetime().transform((text) => new Date(text)),
  });
  const valibot = client.queue("valibot", {
    input: v.object({ days: v.pipe(v.string(), v.digits(), v.transform(Number)) }),
    output: v.pipe(v.string(), v.isoTimestamp(), v.transform((text) => new Date(text))),
  });
  const arktype = client.queue("arktype", {
    input: type({ days: "string.integer.parse" }),
    output: type("string.date.iso.parse"),
  });
  true satisfies Same<ParametersOf<typeof zod>, Converting>;
  true satisfies Same<ParametersOf<typeof valibot>, Converting>;
  true satisfies Same<ParametersOf<typeof arktype>, Converting>;
  return [zod, valibot, arktype];
}

/** This function is only compiled. */
export async function checkTypes(client: Client) {
  const [queue] = convertingQueues(client);
  const job = await queue.add({ days: "1" });
  const [result, status] = [await job.result(), await queue.job({ id: "a" }).status()];
  true satisfies Same<typeof result, Date>;
  true satisfies Same<typeof status.result, Date | undefined>;
  // @ts-expect-error: `add` takes the input from before its conversion.
  await queue.add({ days: 1 });
  // @ts-expect-error: `addMany` checks each input.
  await queue.addMany([{ data: { days: "1" } }, { data: {} }]);
  // @ts-expect-error: This queue's schedules need an input.
  await queue.schedules.set("nightly", { cron: "@daily" });
  // @ts-expect-error: The handler gets the converted input.
  queue.process((job) => job.data.days.trim());
  // @ts-expect-error: The handler returns the output from before its conversion.
  queue.process(() => new Date());
  // @ts-expect-error: The handler must return a result.
  queue.process(async () => {});
  // @ts-expect-error: The input may have been invalid.
  queue.process(() => "", { onDead: (_, job) => job.data.days });
  queue.process((job) => job.attempt > 1 ? "" : job.retry({ in: 1 }));
  queue.process(async (job) => job.attempt > 1 ? "" : await job.release());

  const typed = client.queue<{ file: string }, number>("typed", { retries: 1 });
  typed.process((job: QueueJob<{ file: string }>) => job.data.file.length);
  // @ts-expect-error: The input has no such field.
  await typed.add({ file: "a", size: 1 });
  // @ts-expect-error: The option is called `delayMs`.
  await typed.add({ file: "a" }, { delay: 1 });
  // @ts-expect-error: The result is a number.
  typed.process(() => "long");
  // @ts-expect-error: The validator contradicts the declared type.
  client.queue<{ file: string }>("typed", { input: z.object({ file: z.number() }) });
  // @ts-expect-error: This is not a validator.
  client.queue("typed", { input: { file: "string" } });

  const defaults = client.queue("defaults", { input: z.object({ size: z.number().default(1) }) });
  await defaults.add({});
  defaults.process((job) => job.data.size.toFixed());
  // @ts-expect-error: Without a type or a validator, the input is unknown.
  client.queue("untyped").process((job) => job.data.file);
}

/** This function is only compiled. */
export async function checkJsonTypes(client: Client, job: QueueJob) {
  const queue = client.queue<{ at: Date }, { sentAt: Date; seen: Set<string> }>("dates");
  const added = await queue.add({ at: new Date() });
  queue.process(({ data }) => ({ sentAt: new Date(data.at.trim()), seen: new Set() }));
  const result = await added.result();
  true satisfies Same<typeof result.sentAt, string>;
  // @ts-expect-error: JSON turns a set into an empty object.
  result.seen.size;
  (await added.status()).result?.sentAt satisfies string | undefined;
  (await queue.results()).results[0]?.result?.sentAt satisfies string | undefined;
  (await queue.list()).jobs[0]?.data?.at satisfies string | undefined;
  (await queue.get(added.address))?.data?.at satisfies string | undefined;
  const [child] = await job.children("all", [queue.child({ at: new Date() })]);
  child.result?.sentAt satisfies string | undefined;
  job.saved<Date>("cursor") satisfies string | undefined;
  (await job.waitFor<{ at: Date }>("signal"))?.value.at satisfies string | undefined;
  // A validator that converts the text back has the last word.
  const revived = client.queue("revived", { output: z.coerce.date<Date>() });
  (await (await revived.add(1)).result()).getTime();
}

type Json = string | number | boolean | null | Json[] | { [name: string]: Json };

interface Payment {
  id: string;
  paidAt: Date | null;
  refunds?: { at: Date }[];
  previous?: Payment;
  details: Json;
  extra: unknown;
  total(): number;
}

/** This function is only compiled. */
export async function checkStepTypes(job: QueueJob, payment: Payment) {
  const stored = await job.step("charge", () => Promise.resolve(payment));
  true satisfies Same<typeof stored.paidAt, string | null>;
  true satisfies Same<typeof stored.refunds, { at: string }[] | undefined>;
  true satisfies Same<typeof stored.extra, unknown>;
  stored.details satisfies Json;
  stored.previous?.paidAt?.trim();
  // @ts-expect-error: JSON has no methods.
  stored.total();
  const pair = await job.step("pair", (): [Date, number] => [new Date(), 1]);
  true satisfies Same<typeof pair, [string, number]>;
  const nothing = await job.step("nothing", () => {});
  true satisfies Same<typeof nothing, void>;
  const response = await job.step("untyped", () => ({ body: JSON.parse("1"), at: new Date() }));
  response.body.anything;
  (await job.step("parsed", () => JSON.parse("1"))).anything;
}

/** Returns a line for each library about a valid job, an invalid input and an invalid output. */
export async function runQueues(bootstrap: string): Promise<string> {
  const client = await Client.connect({ bootstrap: bootstrap.split(",") }, 30_000);
  const lines = [];
  for (const queue of convertingQueues(client)) {
    const worker = queue.process(
      ({ data: { days } }) => days === 0 ? "never" : new Date(2 * days * 86_400_000).toISOString(),
      { onError() {} },
    );
    const date = await (await queue.add({ days: "2" })).result();
    const refusal = await queue.add({ days: "two" }).catch((error: unknown) => error);
    const failure = await (await queue.add({ days: "0" })).result().catch((error) => error);
    const { results, next } = await queue.results({ after: null });
    const { jobs } = await queue.list({ after: next });
    jobs[0]?.data?.days satisfies string | undefined;
    await worker.stop();
    lines.push([
      queue.name,
      date.getUTCDate(),
      refusal instanceof TrilogError && /^Cannot add [^:]+: days: /.test(refusal.message),
      failure instanceof JobFailedError && `${failure.state} after ${failure.attempts}`,
      results.length,
      jobs.length,
    ].join(" | "));
  }
  client.close();
  return lines.join("\n");
}

/** This function is only compiled. */
export async function checkDestinations(client: Client, job: QueueJob) {
  const [mail, paid] = [client.queue<{ to: string }>("mail"), client.event<number>("paid")];
  job.send(mail, { to: "ann" });
  job.send("stream", new Uint8Array());
  await job.step("publish", ({ send }) => send(paid, 1));
  await job.save("page", 1, {
    messages: [{ topic: paid, value: 1 }, { topic: mail, value: { to: "ann" } }],
  });
  // @ts-expect-error: The value must be an input of the queue.
  job.send(mail, "ann");
  // @ts-expect-error: A subscription takes no messages.
  job.send(paid.subscription("receipt"), 1);
  return { idempotencyKey: "", send(_topic: string, _value: unknown) {} } satisfies RunningStep;
}
