/**
 * This module defines a session, which is a client process that is logged in as one user. It can
 * use every front end, and records its calls in the history.
 */

import { ignoreBecause } from "../../../base/async/ignored_failures.ts";
import { sleep } from "../../../base/time/clock.ts";
import { type ErrorCode, isErrorCode, toTrilogError, TrilogError } from "../../../base/errors.ts";
import type { Prng } from "../../../base/prng.ts";
import { withTimeout } from "../../../base/async/retry.ts";
import type { BatchRecord } from "../../../protocol/batch/batch_reader.ts";
import type { RemoteUser } from "../../../gateways/kafka/remote/login.ts";
import { ClientProcess, type PartitionContent, readAll } from "../deployment/clients.ts";
import type { Deployment } from "../deployment/deployment.ts";
import { request } from "../deployment/http.ts";
import type { Call, CallDescription, History } from "./history.ts";
import type { Judge } from "./judge.ts";
import type { FrontEnd } from "./plan.ts";

const RETRY_DELAY_MS = 100;
const HTTP_TIMEOUT_MS = 20_000;

export interface SessionContext {
  readonly deployment: Deployment;
  readonly history: History;
  readonly judge: Judge;
  /** The servers to which a load balancer sends nothing, because they fail its health checks. */
  readonly unhealthyServers: readonly string[];
  sendsHeaders(name: string): boolean;
}

/** A user and its password, or the cluster's token. A session without either does not log in. */
export interface Login {
  readonly user?: string;
  readonly password?: string;
  readonly token?: string;
}

export interface HttpOptions {
  /** The server to ask. By default it is a random one, as behind a load balancer. */
  readonly address?: string;
  readonly timeoutMs?: number;
  readonly headers?: Readonly<Record<string, string>>;
  /**
   * The id that all attempts of a change share, or null to send no headers. By default the plan
   * decides whether the session sends them.
   */
  readonly requestId?: string | null;
  /** Is called when the connection has opened, just before the request is written. */
  readonly onSend?: () => void;
}

/** The failure that the HTTP API has reported, with all fields of its body. */
export class HttpFailure extends TrilogError {
  constructor(readonly status: number, readonly fields: Readonly<Record<string, unknown>>) {
    super(isErrorCode(fields.code) ? fields.code : "internal", String(fields.message), {
      answered: true,
      retryable: status === 503 || fields.code === "request_expired",
    });
  }
}

export class Session extends ClientProcess {
  readonly user: string;
  /** The lines that its client library has printed. */
  readonly warnings: readonly string[];
  private readonly running = new Set<Call>();
  private readonly sentRequestIds = new Set<string>();
  /** The difference from this machine's clock to the time in the last `request_expired`. */
  private correctionMs = 0;

  constructor(
    private readonly context: SessionContext,
    name: string,
    random: Prng,
    readonly login: Login,
  ) {
    const warnings: string[] = [];
    const warn = (line: string) => {
      warnings.push(line);
      context.deployment.scheduler.addTraceLine(`log ${name} ${line}`);
    };
    super(context.deployment, name, random, { ...login, warn });
    this.user = login.user ?? "";
    this.warnings = warnings;
  }

  /** The login for a `RemoteCluster`, which speaks Kafka's protocol. */
  get kafkaUser(): RemoteUser | null {
    const { user: name, password = "" } = this.login;
    return name === undefined ? null : { name, password };
  }

  /** The headers with which it logs in over HTTP. */
  get authorization(): Record<string, string> {
    const { user, password } = this.login;
    return user === undefined ? {} : { authorization: `Basic ${btoa(`${user}:${password}`)}` };
  }

  /** The addresses of the healthy servers that belong to the cluster and have a broker. */
  get addresses(): string[] {
    return this.deployment.brokers
      .filter(({ lifecycle }) => lifecycle === "member" || lifecycle === "leaving")
      .filter(({ name }) => !this.context.unhealthyServers.includes(name))
      .map(({ address }) => address);
  }

  get sendsHeaders(): boolean {
    return this.context.sendsHeaders(this.name);
  }

  isRunning(call: Call): boolean {
    return this.process.alive && this.running.has(call);
  }

  sleep(forMs: number): Promise<void> {
    return sleep(this.clock, forMs);
  }

  /**
   * Records a call, and resolves with the record when it has ended. The code of its error decides
   * whether it was refused. `perform` gets the record, because a judge may need it while the call
   * runs. Like all code of a process, this never continues if the process is killed.
   */
  async call<Value>(
    description: CallDescription,
    perform: (call: Call<unknown>) => Promise<Value>,
  ): Promise<Call<Value>> {
    const { history, judge, deployment: { scheduler } } = this.context;
    const call: Call<Value> = {
      ...description,
      user: this.user,
      password: this.login.password ?? "",
      startMs: scheduler.nowMs,
      endMs: Infinity,
      effectUntilMs: Infinity,
      outcome: "unknown",
    };
    const label = `${this.name} ${call.kind} ${call.subject}`;
    history.calls.push(call);
    this.running.add(call);
    scheduler.addTraceLine(`call ${label}`);
    try {
      call.value = await perform(call);
      call.outcome = "done";
    } catch (thrown) {
      call.error = toTrilogError(thrown);
      if (call.isRead) judge.excuse("failed_read");
      if (!call.error.outcomeUnknown) call.outcome = "refused";
      if (call.error.code === "internal") {
        const { cause } = call.error;
        const reason = cause instanceof Error ? cause.stack : call.error.message;
        judge.fail("No call fails with an internal error", `${label}: ${reason}`);
      }
    }
    this.running.delete(call);
    call.endMs = scheduler.nowMs;
    if (call.outcome !== "unknown") call.effectUntilMs = call.endMs;
    scheduler.addTraceLine(`${call.outcome} ${label} ${call.error?.message ?? ""}`);
    return call;
  }

  /** Records a call that sends messages or adds jobs. */
  send<Value>(topic: string, via: FrontEnd, perform: (call: Call) => Promise<Value>) {
    return this.call({ kind: "send", subject: topic, via, needs: [["produce", topic]] }, perform);
  }

  /** Reads all partitions of a topic, which are none if it is missing, and converts each record. */
  async readTopic<Value>(
    topic: string,
    convert: (record: BatchRecord, partition: number) => Value,
  ): Promise<PartitionContent<Value>[]> {
    const existing = await this.retried(() => this.client.listTopics());
    await this.retried(() => this.client.latestMetadata());
    const length = existing.find(({ name }) => name === topic)?.partitions ?? 0;
    const read = (at: number) => readAll(this, topic, at, (record) => convert(record, at));
    return await Promise.all(Array.from({ length }, (_, at) => read(at)));
  }

  /** Repeats an idempotent request while it fails with a temporary error or one of `alsoCodes`. */
  async retried<Value>(
    perform: () => Promise<Value>,
    alsoCodes: readonly string[] = [],
  ): Promise<Value> {
    for (let delayMs = RETRY_DELAY_MS;; delayMs = Math.min(1_000, 1.5 * delayMs)) {
      try {
        return await perform();
      } catch (thrown) {
        const { retryable, code, outcomeUnknown } = toTrilogError(thrown);
        const isTemporary = retryable || outcomeUnknown || alsoCodes.includes(code);
        if (!isTemporary || code === "internal") throw thrown;
      }
      await this.sleep(delayMs);
    }
  }

  /**
   * Sends one request to the HTTP API, such as `GET /topics`, and resolves with the JSON of its
   * response. Rejects with an `HttpFailure`, or as {@link rawHttp} does.
   */
  async http<Fields = Record<string, unknown>>(
    route: string,
    fields?: unknown,
    options: HttpOptions = {},
  ): Promise<Fields> {
    const body = fields === undefined ? "" : JSON.stringify(fields);
    const { requestId = this.requestIdFor(route, fields) } = options;
    for (let isCorrected = false;; isCorrected = true) {
      const headers = {
        ...this.authorization,
        ...this.attemptHeaders(requestId),
        ...options.headers,
      };
      const { status, text } = await this.rawHttp(route, body, { ...options, headers });
      if (status < 400) return JSON.parse(text || "{}");
      const failure = new HttpFailure(status, JSON.parse(text));
      const { time_ms: timeMs } = failure.fields;
      if (typeof timeMs !== "number" || isCorrected) throw failure;
      this.correctionMs = timeMs - this.clock.wallMs();
    }
  }

  private requestIdFor(route: string, fields: unknown): string | null {
    if (!this.sendsHeaders || route.startsWith("GET ")) return null;
    return (fields as { request_id?: string } | undefined)?.request_id ??
      this.client.newRequestId();
  }

  /** Returns the headers that `_requests.py` of the Python library gives the next attempt. */
  private attemptHeaders(requestId: string | null): Record<string, string> {
    if (requestId === null) return {};
    const isFirst = !this.sentRequestIds.has(requestId);
    this.sentRequestIds.add(requestId);
    return {
      "trilog-request-id": requestId,
      "trilog-sent-at": `${Math.round(this.clock.wallMs() + this.correctionMs)}`,
      "trilog-retry": String(!isFirst),
    };
  }

  /**
   * Sends one HTTP request without a login. Rejects with `unavailable` if no connection was made, and
   * with an unknown outcome if no response arrived. Like curl, it then closes the connection.
   */
  async rawHttp(
    route: string,
    body: string,
    { address = this.random.pick(this.addresses), timeoutMs = HTTP_TIMEOUT_MS, headers, onSend }:
      HttpOptions = {},
  ): Promise<{ readonly status: number; readonly text: string }> {
    const deadlineMs = this.clock.monotonicMs() + timeoutMs;
    const inTime = <Value>(code: ErrorCode, work: Promise<Value>) => {
      const timeout = () => new TrilogError(code, "the request timed out");
      return withTimeout(this.clock, deadlineMs - this.clock.monotonicMs(), work, timeout)
        .catch(({ message }: Error) => {
          throw new TrilogError(code, `Cannot send ${route} to ${address}: ${message}`);
        });
    };
    const connecting = this.sockets.connect(address);
    try {
      await inTime("unavailable", connecting);
      onSend?.();
      const response = request({ connect: () => connecting }, address, route, body, headers);
      return await inTime("connection_closed", response);
    } finally {
      connecting.then((socket) => socket.close(), ignoreBecause("the connection never opened"));
    }
  }
}
