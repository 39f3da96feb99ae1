/** This module traces one run of a handler, with its steps and the messages that it creates. */

import { utf8 } from "../../base/encoding/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import {
  bytesOfAllSent,
  MAX_SENT_BYTES,
  type SentMessage,
} from "../../protocol/jobs/job_messages.ts";
import type { Job } from "../workers/job.ts";
import {
  addressAttributes,
  type Carrier,
  type Context,
  headersToAdd,
  recordFailure,
  SPAN_KINDS,
  type Spans,
  type StartedSpan,
} from "./spans.ts";

const UNBOUNDED_HEADERS = ["baggage", "tracestate"];

const OUTCOMES: Readonly<Record<string, string>> = {
  done: "done",
  retry: "failed",
  reject: "dead",
  release: "released",
  suspend: "suspended",
};

export class AttemptTrace {
  private readonly started: StartedSpan;
  private readonly carriers = new WeakMap<SentMessage, Carrier>();

  constructor(private readonly spans: Spans, private readonly job: Job, group: string) {
    const parent = spans.extract(job.headers);
    const attributes = {
      ...addressAttributes(job.address),
      "messaging.consumer.group.name": group,
      "messaging.trilog.job.id": job.id ?? undefined,
      "messaging.trilog.attempt": job.attempt,
    };
    const options = { kind: SPAN_KINDS.consumer, attributes, links: spans.linksTo(parent) };
    this.started = spans.startOperation("process", job.topic, options, parent);
    // A suspended or hanging handler never returns, so the span ends with the attempt instead.
    job.onEnded = (outcome, cause) => this.end(outcome, cause);
  }

  within<Value>(run: () => Value): Value {
    return this.spans.within(this.started.context, run);
  }

  step<Value>(name: string, run: () => Promise<Value>): Promise<Value> {
    const options = {
      kind: SPAN_KINDS.internal,
      attributes: { "messaging.trilog.step.name": name },
    };
    return this.spans.around(this.spans.start(`step ${name}`, options, this.parent), run);
  }

  /**
   * Gives a child or a message its creation context, unless its headers have one. The messages at
   * the end of a job share one limit over all its steps, so they never get baggage.
   */
  create(message: SentMessage, { isAtEnd = false } = {}): void {
    const { spans } = this;
    if (spans.linksTo(spans.extract(message.headers)).length > 0) return;
    const options = { kind: SPAN_KINDS.producer, attributes: {} };
    const { span, context } = spans.startOperation("create", message.topic, options, this.parent);
    const carrier = spans.inject(context);
    if (isAtEnd) { for (const key of UNBOUNDED_HEADERS) delete carrier[key]; }
    this.carriers.set(message, carrier);
    span.end();
  }

  /**
   * Adds as much of their contexts to messages as their common limit allows. Baggage may come from
   * any caller of the application, and must not make a job fail.
   */
  withContexts(messages: readonly SentMessage[]): readonly SentMessage[] {
    for (const omitted of [[], UNBOUNDED_HEADERS]) {
      const traced = messages.map((message) => {
        const added = headersToAdd(message.headers, this.carriers.get(message) ?? {})
          .filter(({ key }) => !omitted.includes(key))
          .map(({ key, value }) => ({ key, value: utf8(value) }));
        return { ...message, headers: [...message.headers, ...added] };
      });
      if (bytesOfAllSent(traced) <= MAX_SENT_BYTES) return traced;
    }
    return messages;
  }

  /** An SDK without a context manager has no active span. */
  private get parent(): Context {
    const { active } = this.spans;
    return this.spans.linksTo(active).length > 0 ? active : this.started.context;
  }

  private end(reported: string, cause: unknown): void {
    const { job, started: { span } } = this;
    job.onEnded = null;
    let outcome = OUTCOMES[reported === "retry" && job.isLastAttempt ? "reject" : reported];
    const abort = job.isAborted ? job.endReason : null;
    // A job's own wait ends its lease too.
    if (abort instanceof TrilogError && abort.code === "fenced" && reported !== "suspend") {
      outcome = "interrupted";
      recordFailure(span, abort);
    } else if (reported === "retry" || reported === "reject") recordFailure(span, cause);
    span.setAttributes({ "messaging.trilog.outcome": outcome });
    span.end();
  }
}
