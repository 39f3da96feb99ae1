/**
 * This module implements `trilog produce --id`, which sends one message as a job with an id. The
 * message is not stored if the topic still remembers an earlier job with the same id, unless it is a
 * singleton job that may take that id.
 */

import { unlessAborted } from "../../base/async/abort.ts";
import { TrilogError } from "../../base/errors.ts";
import type { Client } from "../../client/client.ts";
import { formatJobAddress } from "../../protocol/jobs/job_address.ts";
import { appendUnique, identityOf, type UniqueOptions } from "../../client/jobs/job_ids.ts";
import { settleConflict, type TakeoverOptions } from "../../client/jobs/singletons.ts";
import { encodeMessage, type OutgoingMessage } from "../../client/producer/outgoing.ts";
import { printError, printResult, type ResultOutput } from "../../terminal/terminal.ts";
import { ReceiptFile } from "../verify/deno_receipt_file.ts";
import { receiptLine } from "../verify/receipts.ts";
import type { MessageReader } from "./message_readers.ts";

/**
 * Reads the input to its end and returns its only message. Throws `usage` if the input has no
 * message or several messages. Several messages would share one id, so all but the first would be
 * dropped as duplicates.
 */
export async function readOnlyMessage(
  batches: AsyncGenerator<Uint8Array[], void, void>,
  toMessage: MessageReader,
  signal: AbortSignal,
): Promise<OutgoingMessage> {
  const refusal = (count: string) =>
    new TrilogError("usage", `Cannot use --id: an id names one job, but the input has ${count}`);
  let only: OutgoingMessage | null = null;
  for (;;) {
    const next = await unlessAborted(batches.next(), signal);
    if (next === null) throw new TrilogError("cancelled", "Cannot read the job: interrupted");
    if (next.done) break;
    for (const line of next.value) {
      const message = toMessage(line.slice());
      if (message !== null && only !== null) throw refusal("several lines");
      only ??= message;
    }
  }
  if (only === null) throw refusal("no line");
  return only;
}

/** Sends the message and reports the result. `receipts` is the path of the receipt file. */
export async function produceUnique(
  client: Client,
  topic: string,
  message: OutgoingMessage,
  { receipts, ...options }: Omit<UniqueOptions, "identity"> & TakeoverOptions & {
    receipts: string | undefined;
  },
  output: ResultOutput,
): Promise<void> {
  const failures: unknown[] = [];
  const file = receipts === undefined
    ? null
    : new ReceiptFile(receipts, (thrown) => void failures.push(thrown));
  const identity = identityOf(client.newRequestId());
  const unique = { ...options, partition: message.partition, identity };
  try {
    const job = { ...unique, message: encodeMessage(message) };
    const first = await appendUnique(client, topic, job.message, unique);
    const delivery = await settleConflict(client, topic, job, first, {
      deadlineMs: job.deadlineMs,
    });
    // A duplicate gets no receipt. The offset in its response is that of the original message,
    // which may have a different value.
    if (!delivery.duplicate) file?.add(receiptLine(topic, message, delivery));
    const address = formatJobAddress({ topic, ...delivery });
    if (output.json) await printResult(output, { ...delivery, address }, []);
    else if (!delivery.duplicate) printError(output.terminal, `produced job ${address}`);
    else printError(output.terminal, `produced nothing: job ${address} already has this id`);
  } finally {
    file?.close();
  }
  if (failures.length > 0) throw failures[0];
}
