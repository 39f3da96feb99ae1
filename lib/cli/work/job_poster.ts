/** This module posts jobs to an HTTP endpoint, whose response decides the outcome of each. */

import { labelOf } from "../../client/workers/job_label.ts";
import { displayText } from "../../base/encoding/bytes.ts";
import { afterLongDelay, type Clock } from "../../base/time/clock.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { errorReason } from "../../base/async/failures.ts";
import { formatDuration } from "../../base/text/units.ts";
import { printable } from "../../base/text/visible.ts";
import type { Job } from "../../client/workers/job.ts";
import type { ReportedError } from "../../client/workers/job_errors.ts";
import { MAX_RESULT_BYTES } from "../../protocol/jobs/job_results.ts";
import {
  optionalResultOf,
  type ResultFormat,
  resultOf,
  type ResultSource,
} from "./command_result.ts";
import type { JobOutcome, JobRunner, Verdict } from "./job_runner.ts";
import { retryAfterMs } from "./retry_after.ts";
import type { StopSignal } from "./stop_signal.ts";
import { type WebhookRequest, webhookRequestOf } from "./webhook_request.ts";

export interface EndpointResponse {
  readonly status: number;
  readonly headers: Headers;
  readonly body: Uint8Array;
}

export interface Endpoint {
  /** Follows no redirect, and stops reading the body as soon as it has more than `maxBytes`. */
  post(request: WebhookRequest, maxBytes: number, signal: AbortSignal): Promise<EndpointResponse>;
}

export interface PosterOptions {
  readonly keys: readonly Uint8Array[];
  readonly timeoutMs: number;
  readonly rejectStatus: number | null;
  /** If it is null, the type of each response decides, and one that cannot be stored is omitted. */
  readonly resultFormat: ResultFormat | null;
}

const GONE = 410;
/** With `Retry-After`, these statuses say that the endpoint takes no requests at all until then. */
const BUSY_STATUSES = [429, 503];
const OVERLOAD_STATUSES = [...BUSY_STATUSES, 502, 504];
/** Without this pause, an outage would cost every waiting job an attempt within moments. */
const OVERLOAD_PAUSE_MS = 1_000;
const ERROR_BODY_BYTES = 1_200;
const ERROR_LINE_CHARACTERS = 240;
const RESPONSE: ResultSource = { name: "the response", advice: "Change the endpoint's response" };

export class JobPoster implements JobRunner {
  private pausedUntilMs = -Infinity;

  constructor(
    private readonly clock: Clock,
    private readonly endpoint: Endpoint,
    private readonly options: PosterOptions,
    private readonly stop: StopSignal,
    private readonly reportFailure: (text: string) => void,
  ) {}

  get isPaused(): boolean {
    return this.clock.monotonicMs() < this.pausedUntilMs;
  }

  async run([job]: readonly Job[]): Promise<Verdict> {
    const { timeoutMs, keys } = this.options;
    const request = webhookRequestOf(job, keys, this.clock.wallMs());
    const timeout = new AbortController();
    const timer = afterLongDelay(this.clock, timeoutMs, () => timeout.abort());
    let response: EndpointResponse;
    try {
      const signal = AbortSignal.any([job.signal, timeout.signal]);
      response = await this.endpoint.post(request, MAX_RESULT_BYTES, signal);
    } catch (thrown) {
      if (job.signal.aborted) {
        this.report(job, `was aborted: ${errorReason(job.signal.reason)}`);
        // After the group's timeout the failure has been reported, so this only waits for it.
        return verdict("failed", job.release());
      }
      if (!timeout.signal.aborted) this.pause(OVERLOAD_PAUSE_MS);
      const reason = timeout.signal.aborted
        ? `the endpoint did not respond completely within ${formatDuration(timeoutMs)}`
        : (thrown as Error).message;
      this.report(job, `failed: ${reason}`);
      if (!timeout.signal.aborted && await this.stop.excusesFailure()) {
        return verdict("put back", job.release());
      }
      return verdict("failed", job.retry({ error: `Cannot post the job: ${reason}` }));
    } finally {
      timer.cancel();
    }
    const isSuccess = response.status >= 200 && response.status <= 299;
    return isSuccess ? this.succeed(job, response) : await this.fail(job, response);
  }

  private succeed(job: Job, { headers, body }: EndpointResponse): Verdict {
    const isJson = /^application\/([^;]+\+)?json\s*(;|$)/i.test(headers.get("content-type") ?? "");
    const format = this.options.resultFormat;
    if (format === "none" || !job.needsResult) return verdict("done", job.done());
    try {
      const warn = (text: string) => this.report(job, text);
      const result = format === null
        ? optionalResultOf(body, isJson ? "json" : "text", RESPONSE, warn)
        : resultOf(body, format, RESPONSE);
      return verdict("done", job.done({ result }));
    } catch (thrown) {
      const error = toTrilogError(thrown).message;
      this.report(job, `succeeded, but the job is dead. ${error}`);
      return verdict("given up", job.reject({ error }));
    }
  }

  private async fail(job: Job, response: EndpointResponse): Promise<Verdict> {
    const { status, headers } = response;
    const error = errorOf(response);
    const delayMs = retryAfterMs(headers, this.clock.wallMs());
    const isRejected = status === this.options.rejectStatus;
    const wait = delayMs === null || isRejected
      ? ""
      : `; retrying after ${formatDuration(delayMs)}`;
    this.report(job, `ended with ${describeStatus(status)}${wait}`);
    if (isRejected) return verdict("given up", job.reject({ error }));
    if (delayMs !== null && BUSY_STATUSES.includes(status)) {
      this.pause(delayMs);
      return verdict("put back", job.release({ delayMs }));
    }
    if (OVERLOAD_STATUSES.includes(status)) this.pause(OVERLOAD_PAUSE_MS);
    if (await this.stop.excusesFailure()) {
      return verdict("put back", job.release({ ...delayMs !== null && { delayMs } }));
    }
    const retried = job.retry({ error, ...delayMs !== null && { delayMs } });
    if (status !== GONE) return verdict("failed", retried);
    await retried;
    const reason = "the endpoint responded with status 410, so it wants no more requests. " +
      "Correct --url, or use --reject-status 410 if that status concerns only the job";
    throw new TrilogError("invalid_argument", `Cannot post more jobs: ${reason}`);
  }

  private pause(durationMs: number): void {
    this.pausedUntilMs = Math.max(this.pausedUntilMs, this.clock.monotonicMs() + durationMs);
  }

  private report(job: Job, text: string): void {
    this.reportFailure(`job ${labelOf(job)}: attempt ${job.attempt} ${printable(text)}`);
  }
}

function verdict(outcome: JobOutcome, confirmation: Promise<void>): Verdict {
  return { outcome, confirmations: [confirmation] };
}

function describeStatus(status: number): string {
  const isRedirect = status >= 300 && status <= 399;
  return `status ${status}${isRedirect ? " (redirects are not followed)" : ""}`;
}

/** The field `stack` holds the start of the body, whose first line also ends the message. */
function errorOf({ status, body }: EndpointResponse): ReportedError {
  const summary = `The endpoint responded with ${describeStatus(status)}`;
  const text = displayText(body.subarray(0, ERROR_BODY_BYTES)).trim();
  if (text === "") return { message: summary, stack: null };
  const firstLine = text.split(/[\r\n]/)[0].slice(0, ERROR_LINE_CHARACTERS);
  return { message: `${summary}: ${firstLine}`, stack: text };
}
