/**
 * This module creates spans as OpenTelemetry's semantic conventions for messaging describe them. It
 * declares the parts of the API that it calls, because the library imports no package.
 */

import { displayText } from "../../base/encoding/bytes.ts";
import { isError, TrilogError } from "../../base/errors.ts";
import { reportedErrorOf } from "../workers/job_errors.ts";
import type { OutgoingHeader } from "../producer/outgoing.ts";
import type { OpenTelemetryApi } from "./open_telemetry.ts";

export type Context = object;
export type Carrier = Record<string, string>;
export type Attributes = Record<string, string | number | boolean | undefined>;

export interface Span {
  setAttributes(attributes: Attributes): unknown;
  setStatus(status: { code: number; message: string }): unknown;
  recordException(exception: { name: string; message: string; stack: string | null }): void;
  end(): void;
}

export interface Link {
  readonly context: object;
}

interface SpanOptions {
  readonly kind: number;
  readonly attributes: Attributes;
  readonly links?: readonly Link[];
}

interface Tracer {
  startSpan(name: string, options: SpanOptions, parent: Context): Span;
}

interface Api {
  readonly trace: {
    getTracer(name: string): Tracer;
    setSpan(context: Context, span: Span): Context;
    getSpanContext(context: Context): object | undefined;
  };
  readonly context: {
    active(): Context;
    with<Value>(context: Context, run: () => Value): Value;
  };
  readonly propagation: {
    inject(context: Context, carrier: Carrier): void;
    extract(context: Context, carrier: Carrier): Context;
  };
  readonly ROOT_CONTEXT: Context;
}

/** A span, and the context in which it is the active one. */
export interface StartedSpan {
  readonly span: Span;
  readonly context: Context;
}

/** These numbers are fixed in version 1 of the API. */
export const SPAN_KINDS = { internal: 0, client: 2, producer: 3, consumer: 4 } as const;
const STATUS_ERROR = 2;

export class Spans {
  private readonly api: Api;
  private readonly tracer: Tracer;

  constructor(given: OpenTelemetryApi) {
    const api = this.api = given as Api;
    const parts = [api?.trace?.getTracer, api?.context?.with, api?.propagation?.inject];
    if (!parts.every((part) => typeof part === "function") || !api.ROOT_CONTEXT) {
      const reason = "it is not the module @opentelemetry/api. Write " +
        'import * as api from "@opentelemetry/api", and pass openTelemetry: api';
      throw new TrilogError("invalid_argument", `Cannot use option openTelemetry: ${reason}`);
    }
    this.tracer = api.trace.getTracer("trilog");
  }

  get active(): Context {
    return this.api.context.active();
  }

  within<Value>(context: Context, run: () => Value): Value {
    return this.api.context.with(context, run);
  }

  start(name: string, options: SpanOptions, parent: Context): StartedSpan {
    const span = this.tracer.startSpan(name, options, parent);
    return { span, context: this.api.trace.setSpan(parent, span) };
  }

  startOperation(
    operation: "create" | "send" | "process",
    topic: string,
    options: SpanOptions,
    parent: Context,
  ): StartedSpan {
    const attributes = {
      "messaging.system": "trilog",
      "messaging.operation.name": operation,
      "messaging.operation.type": operation,
      "messaging.destination.name": topic,
      ...options.attributes,
    };
    return this.start(`${operation} ${topic}`, { ...options, attributes }, parent);
  }

  /** Runs `run` in a span, which ends with it. */
  async around<Value>({ span, context }: StartedSpan, run: () => Promise<Value>): Promise<Value> {
    try {
      return await this.within(context, run);
    } catch (thrown) {
      recordFailure(span, thrown);
      throw thrown;
    } finally {
      span.end();
    }
  }

  /** Returns the context that headers carry, which includes nothing of the active one. */
  extract(headers: readonly OutgoingHeader[]): Context {
    const texts = headers.flatMap((header) => {
      const value = header?.value;
      const text = value instanceof Uint8Array ? displayText(value) : value;
      return typeof text === "string" ? [[header.key, text]] : [];
    });
    return this.api.propagation.extract(this.api.ROOT_CONTEXT, Object.fromEntries(texts));
  }

  inject(context: Context): Carrier {
    const carrier: Carrier = {};
    this.api.propagation.inject(context, carrier);
    return carrier;
  }

  /** Returns a link to the span of a context, or no link if it has none. */
  linksTo(context: Context): Link[] {
    const spanContext = this.api.trace.getSpanContext(context);
    return spanContext === undefined ? [] : [{ context: spanContext }];
  }
}

/** Returns the headers of a carrier, except those that the application has set itself. */
export function headersToAdd(
  own: readonly OutgoingHeader[],
  carrier: Carrier,
): { key: string; value: string }[] {
  return Object.entries(carrier).filter(([key]) => !own.some((header) => header?.key === key))
    .map(([key, value]) => ({ key, value }));
}

export function addressAttributes(address: string): Attributes {
  return {
    "messaging.message.id": address,
    "messaging.destination.partition.id": address.split("/")[1],
  };
}

export function recordFailure(span: Span, thrown: unknown): void {
  const { message, stack } = reportedErrorOf(thrown ?? "The worker reported no reason");
  const name = isError(thrown) ? thrown.name : "_OTHER";
  span.setAttributes({ "error.type": thrown instanceof TrilogError ? thrown.code : name });
  span.setStatus({ code: STATUS_ERROR, message });
  if (isError(thrown)) span.recordException({ name, message, stack });
}
