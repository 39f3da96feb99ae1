/**
 * This module implements the HTTP route that stores the log lines of jobs. It takes addresses and
 * not the names of deliveries, because the last lines of a job may arrive after its outcome.
 */

import { batched } from "../../../base/collections/batched.ts";
import { TrilogError } from "../../../base/errors.ts";
import { TurnBudget } from "../../../base/load/turn_budget.ts";
import { sentence } from "../../../base/text/sentence.ts";
import { topicNoun } from "../../../protocol/nouns.ts";
import { principalName } from "../../../protocol/access/access.ts";
import { callCoordinatorOf } from "../../../client/connection/coordinators.ts";
import { parseJobAddress } from "../../../protocol/jobs/job_address.ts";
import { appendLogMessages, type KeyedLogMessage } from "../../../client/logs/log_append.ts";
import { LogLimit } from "../../../client/logs/log_limit.ts";
import {
  linesOfText,
  LOG_MESSAGE_BYTES,
  logKeyOf,
  type LogLine,
  sizeOfLine,
} from "../../../protocol/jobs/job_logs.ts";
import { describeWorkMethod } from "../../../protocol/mod.ts";
import { callerClient } from "./caller_client.ts";
import type { JOB_LOG_ROUTES } from "../declarations/job_logs.ts";
import type { ApiClient, Handlers } from "../exchange.ts";
import { RequestHash } from "./identities.ts";
import { success } from "../message.ts";

type GivenLine = string | { readonly text: string; readonly time_ms?: number };

/**
 * A request may hold a million lines. These are the sizes, by {@link sizeOfLine}, of the lines that
 * one request handles without a pause, that all handle in one turn of the event loop, and that one
 * collects before it appends them.
 */
const STEP_BYTES = 64 * 1024;
const TURN_BYTES = 256 * 1024;
const APPEND_BYTES = 512 * 1024;

export function jobLogHandlers(client: ApiClient): Handlers<typeof JOB_LOG_ROUTES> {
  const budget = new TurnBudget(client.clock, TURN_BYTES);
  return {
    async "POST /topics/{topic}/groups/{group}/log"(exchange, input) {
      const { topic, group, address, attempt, lines, request_id } = input;
      const items = input.jobs ?? [{ address: address!, attempt: attempt!, lines: lines! }];
      const asCaller = callerClient(client, exchange);
      const { settings } = await callCoordinatorOf(
        asCaller,
        group,
        describeWorkMethod,
        { group },
        exchange.remainingMs(),
      );
      const logTopic = settings.history?.logTopic ?? null;
      if (logTopic === null) return success({ stored: false });
      const { partitions } = await client.recentTopic(topic);
      // Programs that share a token may use the same request ids, so the content is hashed too.
      const id = request_id === undefined
        ? client.newRequestId()
        : new RequestHash(principalName(exchange.principal), request_id, JSON.stringify(items)).id;
      const nowMs = Math.floor(client.clock.wallMs());
      const keys = items.map((item) => {
        const job = parseJobAddress(item.address);
        const raftGroupId = job.topic === topic && partitions[job.partition]?.raftGroupId;
        if (!raftGroupId) {
          const reason = sentence`it is not in ${topicNoun(topic)}`;
          const message = sentence`Cannot log lines of job ${item.address}: ${reason}`;
          throw new TrilogError("invalid_argument", message);
        }
        return logKeyOf({ ...job, group, raftGroupId });
      });
      const messages: KeyedLogMessage[] = [];
      let bytes = 0;
      for (const [index, item] of items.entries()) {
        const kept = await keptLines(item.lines, item.attempt, nowMs, budget);
        [...batched(kept, sizeOfLine, LOG_MESSAGE_BYTES)].forEach((lines, part) =>
          messages.push({ key: keys[index], id: `${id}.${index}.${part}`, lines })
        );
        for (const line of kept) bytes += sizeOfLine(line);
        if (bytes < APPEND_BYTES && index < items.length - 1) continue;
        await appendLogMessages(asCaller, logTopic, messages.splice(0), exchange.remainingMs());
        bytes = 0;
      }
      return success({ stored: true });
    },
  };
}

async function keptLines(
  given: string | readonly GivenLine[],
  attempt: number,
  nowMs: number,
  budget: TurnBudget,
): Promise<LogLine[]> {
  const kept: LogLine[] = [];
  const limit = new LogLimit((line) => kept.push(line), false);
  let bytes = 0;
  await budget.waitForCapacity();
  for (const line of typeof given === "string" ? [given] : given) {
    const { text: whole, time_ms: atMs = nowMs } = typeof line === "string" ? { text: line } : line;
    for (const text of linesOfText(whole)) {
      const next = { atMs, attempt, text };
      limit.add(next);
      if ((bytes += sizeOfLine(next)) < STEP_BYTES) continue;
      budget.charge(bytes);
      bytes = 0;
      await budget.waitForCapacity();
    }
  }
  budget.charge(bytes);
  limit.end();
  return kept;
}
