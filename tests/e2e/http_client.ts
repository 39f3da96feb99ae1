/**
 * This module is a minimal client of the HTTP API, like one in a course assignment or a script. It
 * imports nothing from lib.
 */

import { type ClientRequest, request as nodeRequest } from "node:http";
import { eventually } from "../../tools/harness/harness.ts";

export interface HttpResponse {
  readonly http: number;
  readonly headers: Readonly<Record<string, string | string[] | undefined>>;
  readonly text: string;
  // deno-lint-ignore no-explicit-any
  readonly [field: string]: any;
}

/** The default timeout, which covers the servers' own response deadline plus network time. */
const TIMEOUT_MS = 10_000;

/**
 * Sends the request `METHOD PATH` with the parameters as a JSON body, even for GET. Rejects if the
 * connection is refused or breaks, or if no response arrives within `timeoutMs`.
 */
export function sendRequest(
  address: string,
  line: string,
  parameters?: object,
  headers: Readonly<Record<string, string>> = {},
  timeoutMs: number = TIMEOUT_MS,
): Promise<HttpResponse> {
  const [method, path] = line.split(" ");
  const body = parameters === undefined ? "" : JSON.stringify(parameters);
  const length = String(new TextEncoder().encode(body).length);
  const all = { "content-length": length, ...headers, connection: "close" };
  return new Promise((resolve, reject) => {
    const outgoing: ClientRequest = nodeRequest(
      `http://${address}${path}`,
      { method, headers: all, timeout: timeoutMs },
      (incoming) => {
        let text = "";
        incoming.setEncoding("utf8");
        incoming.on("data", (part: string) => text += part);
        incoming.on("error", reject);
        incoming.on("end", () => {
          const { statusCode = 0, headers } = incoming;
          const isJson = headers["content-type"] === "application/json";
          try {
            resolve({ http: statusCode, headers, text, ...(isJson ? JSON.parse(text) : {}) });
          } catch (error) {
            reject(error);
          }
        });
      },
    );
    outgoing.on("timeout", () => outgoing.destroy(new Error("no answer in time")));
    outgoing.on("error", reject);
    outgoing.end(body);
  });
}

/**
 * A client that fails over between several managers and retries requests when no server is
 * available.
 */
export class RetryingClient {
  /** The headers of every request, such as a login. */
  headers: Readonly<Record<string, string>> = {};
  private next: number;

  /**
   * `first` is the index of the first manager to use. `timeoutMs` is the timeout of one attempt.
   */
  constructor(
    private readonly managers: readonly string[],
    first = 0,
    private readonly timeoutMs = TIMEOUT_MS,
  ) {
    this.next = first;
  }

  /**
   * Retries until a manager responds with a status other than 503, and returns that response.
   * Requests that consume or create something need a `request_id` to be safe to retry.
   */
  async sendWithRetries(line: string, parameters: object = {}): Promise<HttpResponse> {
    let { timeoutMs } = this;
    const answer = await eventually(`${line} to be answered`, async () => {
      const address = this.managers[this.next % this.managers.length];
      const answer = await sendRequest(address, line, parameters, this.headers, timeoutMs).catch(
        () => null,
      );
      if (answer !== null && answer.http !== 503) return answer;
      this.next += 1;
      // Increase the timeout, because on a busy machine a short one may never be enough.
      timeoutMs = Math.min(2 * timeoutMs, TIMEOUT_MS);
      return null;
    }, 60_000);
    if (answer.status === "success") return answer;
    throw new Error(`${line} ${JSON.stringify(parameters)} was refused: ${answer.text}`);
  }
}
