/** This module traces the jobs that a client adds, and starts the traces of those that it runs. */

import type { Enqueued, EnqueueOptions } from "../jobs/enqueue_options.ts";
import type { Job } from "../workers/job.ts";
import { headerList } from "../jobs/job_message.ts";
import { AttemptTrace } from "./attempt_trace.ts";
import type { OpenTelemetryApi } from "./open_telemetry.ts";
import { addressAttributes, headersToAdd, type Span, SPAN_KINDS, Spans } from "./spans.ts";

export class Tracing {
  private readonly spans: Spans;

  constructor(api: OpenTelemetryApi) {
    this.spans = new Spans(api);
  }

  /** Calls `store` with options whose headers carry the context of a new span. */
  async sendOne<Stored extends Enqueued>(
    topic: string,
    options: EnqueueOptions,
    store: (options: EnqueueOptions) => Promise<Stored>,
  ): Promise<Stored> {
    return await this.send(topic, [options], async ([traced], span) => {
      span.setAttributes({ "messaging.trilog.job.id": options.id });
      const stored = await store(traced);
      const { address, duplicate } = stored;
      span.setAttributes({
        ...addressAttributes(address),
        "messaging.trilog.duplicate": duplicate,
      });
      return stored;
    });
  }

  /** Like `sendOne`, with one span for all jobs. */
  sendMany<Options extends EnqueueOptions, Stored>(
    topic: string,
    jobs: readonly Options[],
    store: (jobs: readonly Options[]) => Promise<Stored>,
  ): Promise<Stored> {
    if (jobs.length === 0) return store(jobs);
    return this.send(topic, jobs, (traced, span) => {
      span.setAttributes({ "messaging.batch.message_count": jobs.length });
      return store(traced);
    });
  }

  /** Starts something that outlives the active span, and must not inherit its trace or baggage. */
  detached<Value>(start: () => Value): Value {
    return this.spans.within(this.spans.extract([]), start);
  }

  /** Runs the handler of a job in a new span. */
  process(job: Job, group: string, handle: () => unknown): unknown {
    const trace = new AttemptTrace(this.spans, job, group);
    if (job.steps !== null) {
      (job.steps as { hooks: { trace: AttemptTrace | null } }).hooks.trace = trace;
    }
    return trace.within(handle);
  }

  /** A job whose headers have a context keeps it, and the span links to that context. */
  private send<Options extends EnqueueOptions, Stored>(
    topic: string,
    jobs: readonly Options[],
    store: (jobs: readonly Options[], span: Span) => Promise<Stored>,
  ): Promise<Stored> {
    const { spans } = this;
    const headers = jobs.map((job) => headerList(job.headers));
    const links = headers.map((own) => own.length === 0 ? [] : spans.linksTo(spans.extract(own)));
    const kind = links.every((own) => own.length > 0) ? SPAN_KINDS.client : SPAN_KINDS.producer;
    const options = { kind, attributes: {}, links: links.flat() };
    const started = spans.startOperation("send", topic, options, spans.active);
    const carrier = spans.inject(started.context);
    const traced = jobs.map((job, at) =>
      links[at].length > 0
        ? job
        : { ...job, headers: [...headers[at], ...headersToAdd(headers[at], carrier)] }
    );
    return spans.around(started, () => store(traced, started.span));
  }
}
