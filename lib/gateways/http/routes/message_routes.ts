/**
 * This module implements the HTTP route that sends messages and jobs. The caller does not have to
 * register as a producer first.
 */

import { sentenceOf, toTrilogError, TrilogError } from "../../../base/errors.ts";
import { principalName } from "../../../protocol/access/access.ts";
import { type EncodedJob, encodeJob } from "../../../client/jobs/enqueue.ts";
import { checkJobSize, enqueueBatch, isLargeJob } from "../../../client/jobs/enqueue_batch.ts";
import { formatJobAddress } from "../../../protocol/jobs/job_address.ts";
import { identityOf, type UniqueDelivery } from "../../../client/jobs/job_ids.ts";
import { TopicAdmin } from "../../../client/topic_admin.ts";
import { batchResponse, singleResponse } from "./batches.ts";
import { callerClient } from "./caller_client.ts";
import type { MESSAGE_ROUTES, newMessage } from "../declarations/messages.ts";
import type { ApiClient, Exchange, Handlers } from "../exchange.ts";
import { pinFields, wantsPins } from "./pinned_jobs.ts";
import { RequestHash } from "./identities.ts";
import { comparableJson, optionalMs, type ValueOf } from "../schema/schema.ts";
import { SharedAppends } from "./shared_appends.ts";
import { stream } from "./streaming.ts";
import { ReceivedRequest } from "../../../base/requests/received_request.ts";
import { sentence } from "../../../base/text/sentence.ts";

type NewMessage = ValueOf<typeof newMessage>;

export function messageHandlers(client: ApiClient): Handlers<typeof MESSAGE_ROUTES> {
  const appends = new SharedAppends(client);
  return {
    async "POST /topics/{topic}/messages"(arrived, { topic, messages, request_id, ...single }) {
      const given: readonly NewMessage[] = messages ?? [single];
      const exchange = withRetryMark(arrived, request_id, given);
      const nowMs = client.clock.wallMs();
      // One invalid message refuses the whole batch before anything is stored.
      const jobs = given.map((message, index) =>
        messages === undefined
          ? jobOf(message, nowMs)
          : namingIndex(index, () => jobOf(message, nowMs))
      );
      // Programs that share a token may use the same request ids, so the content is hashed too.
      const caller = principalName(exchange.principal);
      const seed = request_id === undefined
        ? client.newRequestId()
        : new RequestHash(caller, request_id, contentOf(given)).id;
      const identityAt = (index: number) =>
        ownIdentityOf(given[index]) ?? new RequestHash("send", seed, index).number52;
      const itemsOf = async (results: readonly (UniqueDelivery | TrilogError)[]) => {
        const isPinned = wantsPins(exchange) &&
          results.some((one) => !(one instanceof TrilogError));
        const pinOf = isPinned ? await pinFields(client, topic) : null;
        return results.map((result) =>
          result instanceof TrilogError ? result : {
            address: formatJobAddress({ topic, ...result }),
            ...result,
            ...pinOf?.(result.partition),
          }
        );
      };
      if (messages === undefined) {
        const [item] = await itemsOf([await appends.add(exchange, topic, jobs[0], identityAt(0))]);
        return singleResponse(item);
      }
      const asCaller = callerClient(client, exchange);
      await checkSizes(asCaller, topic, jobs);
      const transport = { identityOf: identityAt, deadlineMs: exchange.remainingMs() };
      return batchResponse(await itemsOf(await enqueueBatch(asCaller, topic, jobs, transport)));
    },
    "GET /topics/{topic}/stream": (exchange, { from }) => stream(client, exchange, from),
  };
}

/**
 * Corrects the mark that makes a partition store the answer "duplicate". A request without an id has
 * no recognisable copies, and a relay cannot know whether another one has sent the same rows.
 */
function withRetryMark(
  exchange: Exchange,
  requestId: string | undefined,
  messages: readonly NewMessage[],
): Exchange {
  const { received } = exchange;
  const isRetry = (received.isRetry && requestId !== undefined) ||
    messages.some(({ request_id }) => request_id !== undefined);
  if (isRetry === received.isRetry || messages.every(({ id }) => id === undefined)) return exchange;
  const { stalls, id, ageMs, isAbandoned } = received;
  return {
    ...exchange,
    received: new ReceivedRequest(stalls, { id, isRetry, ageMs }, isAbandoned),
  };
}

/** Returns the body of a message or schedule, in whichever form it was given. */
export function bodyOf({ json, text, base64 }: NewMessage): string | Uint8Array | undefined {
  return json ?? text ?? base64;
}

/**
 * The job's id takes the place of the content, because a relay shortens the delay at each read. The
 * library's relay derives the same number, so the relays of both languages can share a table.
 */
function ownIdentityOf({ request_id, id }: NewMessage): number | undefined {
  return request_id === undefined ? undefined : identityOf(`${request_id}/${id}`);
}

function contentOf(messages: readonly NewMessage[]): string {
  return JSON.stringify(
    messages.map((one) => ({
      ...one,
      json: one.json && comparableJson(one.json),
      base64: one.base64?.toBase64(),
    })),
  );
}

function jobOf(message: NewMessage, nowMs: number): EncodedJob {
  const { id, singleton, key, headers, priority } = message;
  return encodeJob(bodyOf(message), {
    id,
    singleton,
    key,
    headers,
    priority,
    delayMs: optionalMs(message.delay_seconds),
    expiresInMs: optionalMs(message.expires_in_seconds),
    uniqueForMs: optionalMs(message.unique_for_seconds),
  }, nowMs);
}

/** Throws `message_too_large` if a job of a batch exceeds the topic's limit. */
async function checkSizes(
  client: ApiClient,
  topic: string,
  jobs: readonly EncodedJob[],
): Promise<void> {
  // Every topic accepts a job that is not large, so most batches need no request to the managers.
  if (!jobs.some(isLargeJob)) return;
  const [details] = await new TopicAdmin(client).list([topic]);
  if (details === undefined) return;
  for (const [index, job] of jobs.entries()) {
    namingIndex(index, () => checkJobSize(job, topic, details.maxMessageBytes));
  }
}

/** Calls `run`, and adds the index of a batch's message to its error. */
function namingIndex<T>(index: number, run: () => T): T {
  try {
    return run();
  } catch (thrown) {
    const error = toTrilogError(thrown);
    const message = sentence`${sentenceOf(error)} (in messages[${index}])`;
    throw new TrilogError(error.code, message, { cause: error });
  }
}
