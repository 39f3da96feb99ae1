/** This module implements the HTTP routes for the steps, waits, signals and timelines of jobs. */

import { createHash } from "node:crypto";
import { isErrorCode, TrilogError } from "../../../base/errors.ts";
import { readStepValue, readTimeline, sendSignal } from "../../../client/workflows/job_signals.ts";
import { JobStatusReader } from "../../../client/jobs/job_status_reader.ts";
import {
  bytesOfAllSent,
  clippedStepError,
  type EndMessage,
  exceededLimitOf,
  exceededSendLimit,
  MAX_RESULT_BYTES,
  stepErrorJson,
  type StepRequest,
  type StepResponse,
} from "../../../protocol/mod.ts";
import { callerClient } from "./caller_client.ts";
import type { STEP_ROUTES } from "../declarations/steps.ts";
import type { ApiClient, Exchange, Handlers } from "../exchange.ts";
import { embedded } from "./job_fields.ts";
import { knowsLargeValues, success } from "../message.ts";
import { fencedError, storeWithValue } from "./large_values.ts";
import { optionalMs } from "../schema/schema.ts";
import { type GivenMessage, sentMessageOf, timelineFields } from "./step_fields.ts";
import { parseJobName } from "./work_requests.ts";
import { pinnedTargetOf } from "./pinned_jobs.ts";
import { pieceHandlers } from "./value_pieces.ts";
import { NO_FIELDS } from "../../../client/workflows/step_requests.ts";

/** A late signal is answered before the usual timeouts of HTTP clients, which then repeat it. */
const SIGNAL_HOLD_MS = 4_000;

interface StepInput {
  readonly group: string;
  readonly job: string;
  readonly name?: string;
  readonly version?: number;
  /** JSON text. */
  readonly value?: string | undefined;
}

type StepHandlers = Handlers<typeof STEP_ROUTES>;
type WriteRoute = Exclude<
  Extract<keyof StepHandlers, `POST /topics/${string}`>,
  keyof ReturnType<typeof pieceHandlers>
>;

function writeHandlers(client: ApiClient): Pick<StepHandlers, WriteRoute> {
  return {
    async "POST /topics/{topic}/groups/{group}/step"(exchange, input) {
      const messages = sentMessagesOf(client, input.messages);
      const runMs = optionalMs(input.run_seconds) ?? 0;
      const { error } = input;
      const endMessages = [
        ...endMessagesOf(client, input.at_end, false),
        ...endMessagesOf(client, input.at_end_or_death, true),
      ];
      const { group, job, name, version = 0 } = input;
      const given = { group, job, name, version, value: input.value ?? input.value_json };
      const { value, largeValue, attempt, failure, isCancelling } = await store(
        client,
        exchange,
        given,
        {
          kind: "step",
          runMs,
          upload: input.upload ?? null,
          messages,
          endMessages: endMessages.length === 0 ? null : endMessages,
          error: error ? stepErrorOf(error) : null,
          restartsTimeout: input.restart_timeout ?? false,
        },
      );
      return success({
        value: embedded(value),
        ...largeValue && { value_omitted: true },
        attempt,
        ...failure && { error: stepErrorJson(failure) },
        ...isCancelling && { cancelling: true },
      });
    },
    async "POST /topics/{topic}/groups/{group}/save"(exchange, input) {
      const messages = sentMessagesOf(client, input.messages);
      const sent = { messages, sendsWithSave: messages.length > 0 };
      const { sequence = 0, restart_timeout: restartsTimeout = false } = input;
      const fields = { kind: "cursor", sequence, restartsTimeout, ...sent } as const;
      const { attempt, isCancelling } = await store(client, exchange, input, fields);
      return success({ attempt, ...isCancelling && { cancelling: true } });
    },
    async "POST /topics/{topic}/groups/{group}/version"(exchange, input) {
      const { isCancelling } = await store(client, exchange, input, { kind: "version" });
      return success({ ...isCancelling && { cancelling: true } });
    },
    async "POST /topics/{topic}/groups/{group}/restart"(exchange, input) {
      const messages = sentMessagesOf(client, input.messages);
      await store(client, exchange, { ...input, value: input.state }, {
        kind: "restart",
        messages,
      });
      return success({});
    },
    async "POST /topics/{topic}/groups/{group}/wait"(exchange, input) {
      const { children, signals } = input;
      const { status, value } = await store(client, exchange, input, {
        kind: children ? "children" : signals ? "signal" : "sleep",
        forMs: optionalMs(input.seconds) ?? null,
        untilMs: input.until_ms ?? null,
        signals: signals ?? [],
        refuseLate: input.refuse_late ?? input.seconds !== 0,
        repairable: input.repairable ?? false,
        reportsPermanent: input.report_permanent ?? false,
        messages: children?.map((one) => sentMessageOf(one, client.clock.wallMs(), true)) ?? [],
      });
      return success({ suspended: status === "suspended", value: embedded(value) });
    },
  };
}

export function stepHandlers(client: ApiClient): StepHandlers {
  return {
    ...writeHandlers(client),
    ...pieceHandlers(client),
    async "POST /groups/{group}/job/signal"(exchange, input) {
      const { group, address, id, name, value = null, request_id, signal_id: signalId = null } =
        input;
      const reason = value && exceededLimitOf(value, MAX_RESULT_BYTES);
      if (reason) throw new TrilogError("value_too_large", `Cannot send the signal: ${reason}`);
      // The coordinator stores only printable ASCII as an id.
      const requestId = request_id === undefined
        ? client.newRequestId()
        : createHash("sha256").update(`${name}\n${request_id}`).digest("hex").slice(0, 32);
      const [asCaller, target] = [
        callerClient(client, exchange),
        pinnedTargetOf(exchange, address, id),
      ];
      const signal = { name, value, requestId, signalId };
      return success({ stored: await sendSignal(asCaller, group, target, signal, SIGNAL_HOLD_MS) });
    },
    async "GET /groups/{group}/job/timeline"(exchange, input) {
      const { asCaller, job } = await findJob(client, exchange, input);
      return success(timelineFields(await readTimeline(asCaller, input.group, job)));
    },
    async "GET /groups/{group}/job/step"(exchange, input) {
      const { asCaller, job } = await findJob(client, exchange, input);
      return success({
        value: embedded(await readStepValue(asCaller, input.group, job, input.name)),
      });
    },
  };
}

async function findJob(
  client: ApiClient,
  exchange: Exchange,
  { group, address, id }: {
    readonly group: string;
    readonly address?: string;
    readonly id?: string;
  },
) {
  const asCaller = callerClient(client, exchange);
  const reader = new JobStatusReader(asCaller, group, pinnedTargetOf(exchange, address, id));
  return { asCaller, job: (await reader.read()).job };
}

function sentMessagesOf({ clock }: ApiClient, given: readonly GivenMessage[] = []) {
  return given.map((one) => sentMessageOf(one, clock.wallMs()));
}

function endMessagesOf(
  client: ApiClient,
  given: readonly GivenMessage[] | undefined,
  ifDead: boolean,
): EndMessage[] {
  return sentMessagesOf(client, given).map((message) => ({ message, ifDead }));
}

/** The texts are shortened here too, so that the request fits into a frame. */
function stepErrorOf(given: ReturnType<typeof stepErrorJson>): StepRequest["error"] {
  const { name, message, may_have_succeeded: mayHaveSucceeded } = given;
  return clippedStepError({ name, message, mayHaveSucceeded });
}

/** Returns a response whose status is `stored` or `suspended`, and throws for the others. */
async function store(
  client: ApiClient,
  exchange: Exchange,
  { group, job, name = "", value, version = 0 }: StepInput,
  fields: Partial<StepRequest> & Pick<StepRequest, "kind">,
): Promise<StepResponse> {
  const atEnd = fields.endMessages?.map(({ message }) => message) ?? [];
  const messages = [...fields.messages ?? [], ...atEnd];
  const exceeded = exceededSendLimit(messages.length, bytesOfAllSent(messages));
  if (exceeded !== null) {
    throw new TrilogError("message_too_large", `Cannot send the messages of the job: ${exceeded}`);
  }
  const step = {
    ...NO_FIELDS,
    ...parseJobName(job).delivery,
    ...fields,
    name,
    version,
    value: value ?? null,
    knowsLargeValues: knowsLargeValues(exchange),
  };
  const response = await storeWithValue(
    callerClient(client, exchange),
    group,
    step,
    exchange.remainingMs(),
  );
  const { status, error } = response;
  if (error !== null) {
    throw new TrilogError(isErrorCode(error.code) ? error.code : "invalid_argument", error.message);
  }
  if (status === "fenced") throw fencedError();
  return response;
}
