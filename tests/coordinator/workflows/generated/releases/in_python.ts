/**
 * This module runs the releases of a history with the Python package of this checkout. It gives
 * python/tests/generated/releases.py the fields that the HTTP API would.
 */

import { utf8 } from "../../../../../lib/base/encoding/bytes.ts";
import { NO_FIELDS } from "../../../../../lib/client/workflows/step_requests.ts";
import { timelineFields } from "../../../../../lib/gateways/http/routes/step_fields.ts";
import { RETRIES } from "../judge.ts";
import { linesOf, startPython } from "../sweep.ts";
import type { Code, Library, Observer } from "./library.ts";
import type { Report, StoredJob } from "./stored_job.ts";

const JOB = {
  id: null,
  key: null,
  idempotency_key: "key",
  headers: {},
  time: "1970-01-01T00:00:00Z",
};

function deliveryFields({ attempt, input, steps, isInWait, interruptedAfter, versioned }) {
  const { version, needsVersion, restarts, openWaits } = versioned ?? {};
  return {
    ...JOB,
    job: "q/0/0",
    address: "q/0/0",
    message: input,
    attempt,
    last_attempt: attempt > RETRIES,
    steps: JSON.parse(steps),
    in_wait: isInWait,
    ...interruptedAfter !== null && { interrupted_after: interruptedAfter },
    ...versioned &&
      { versioned: { version, needs_version: needsVersion, restarts, open_waits: openWaits } },
  };
}

function callOf(route: string, fields) {
  const { name = "", children, signals, seconds, error, messages = children ?? [] } = fields;
  const wait = children ? "children" : signals ? "signal" : "sleep";
  return {
    ...NO_FIELDS,
    kind: { save: "cursor", wait }[route] ?? route,
    name,
    version: fields.version ?? 0,
    sequence: fields.sequence ?? 0,
    value: JSON.stringify(route === "restart" ? fields.state : fields.value) ?? null,
    forMs: seconds === undefined ? null : Math.ceil(1_000 * seconds),
    signals: signals ?? [],
    messages: messages.map(({ topic, text }) => ({ topic, childGroup: topic, value: utf8(text) })),
    sendsWithSave: route === "save" && messages.length > 0,
    error: error ? { ...error, mayHaveSucceeded: error.may_have_succeeded } : null,
  };
}

function responseFields({ status, value, attempt }) {
  return { suspended: status === "suspended", value: JSON.parse(value ?? "null"), attempt };
}

function reportOf({ route, result, error, mismatch, steps_ended, messages = [] }): Report {
  return {
    outcome: route ?? "suspend",
    result,
    // The message begins with the class of the exception.
    error: (error?.message ?? error)?.replace(/^[\w.]+: /, ""),
    isMismatch: mismatch ?? false,
    isCutOff: steps_ended === false,
    messages: messages.map(({ text }) => text),
  };
}

export class PythonLibrary implements Library {
  private readonly child: Deno.ChildProcess;
  private readonly writer: WritableStreamDefaultWriter<Uint8Array>;
  private readonly lines: AsyncGenerator<string>;
  /** The process serves one request at a time. */
  private last: Promise<unknown> = Promise.resolve();

  constructor(python: string) {
    this.child = startPython(python, "generated.releases");
    this.writer = this.child.stdin.getWriter();
    this.lines = linesOf(this.child);
  }

  async run(code: Code, delivery, observer: Observer): Promise<Report> {
    return reportOf(await this.ask({ code, job: deliveryFields(delivery) }, observer));
  }

  replay(code: Code, stored: readonly StoredJob[], note: Observer["note"]) {
    const jobs = stored.map(({ input, timeline }, at) => ({
      ...JOB,
      address: `q/0/${at}`,
      state: "waiting",
      message: `${input}`,
      timeline: timelineFields(timeline),
    }));
    return this.ask({ code, jobs }, { note, write: () => null });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.writer.close();
    await Array.fromAsync(this.lines);
    await this.child.status;
  }

  private ask(request: object, observer: Observer) {
    return this.last = this.last.then(async () => {
      for (let next: object | null = request;;) {
        await this.writer.write(utf8(`${JSON.stringify(next)}\n`));
        const { done, value } = await this.lines.next();
        if (done) throw new Error("Python's interpreter of releases failed");
        const { events, route, fields, report } = JSON.parse(value);
        for (const event of events) observer.note(event);
        if (report !== undefined) return report;
        const response = observer.write(callOf(route, fields));
        next = response && responseFields(response);
      }
    });
  }
}
