/**
 * This module answers SQS requests. It handles everything that actions have in common, which is the
 * refusal of browsers, authentication, the two wire formats ("dialects"), timeouts, errors and
 * metrics.
 */

import { TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import type { Logger } from "../../base/logging/logger.ts";
import { withTimeout } from "../../base/async/retry.ts";
import { AuthenticatedLogin } from "../../consensus/net/handshake/credentials.ts";
import { delegated, type ManagerRequests } from "../../protocol/access/delegation.ts";
import type { Client } from "../../client/client.ts";
import type { TopicDirectory } from "../../client/connection/topic_directory.ts";
import { lacksUsers } from "../http/server/admission.ts";
import { checkChange, checkHost } from "../http/server/browsers.ts";
import {
  type BodyRules,
  type HttpRequest,
  type HttpResponse,
  requestError,
  type RequestHead,
} from "../http/message.ts";
import type { ActionContext, ActionName, Actions } from "./action.ts";
import { Authentication, type AuthenticationOptions } from "./authentication.ts";
import { endpointPathOf, originOf } from "./base_url.ts";
import type { Dialect } from "./dialect.ts";
import { toSqsError } from "./errors.ts";
import { jsonDialect } from "./json_dialect.ts";
import { queryDialect } from "./query_dialect.ts";
import { queryJsonDialect } from "./query_json_dialect.ts";
import { mayBeSqsRequest } from "./recognition.ts";
import { ALGORITHM, signatureOf } from "./signature.ts";
import { ReceivedRequest, UNIDENTIFIED } from "../../base/requests/received_request.ts";
import type { StallMonitor } from "../../base/requests/stall_monitor.ts";
import { ACTION_EFFECTS } from "./effects.ts";

export interface SqsServiceOptions extends AuthenticationOptions {
  readonly actions: Actions;
  readonly client: Client;
  readonly topics: TopicDirectory;
  /** The connection to the managers, with the permissions of a server. */
  readonly managers: ManagerRequests;
  readonly stalls: StallMonitor;
  readonly logger: Logger;
  /** The server's own address, for requests without a usable `Host`. */
  readonly address: string;
  /** See `HttpRouterOptions`. */
  readonly hostNames: ReadonlySet<string>;
  /** Records a request in the metrics. */
  readonly count: (route: string, status: number, durationMs: number) => void;
}

const ACCOUNT = "000000000000";
const DEFAULT_REGION = "us-east-1";
const REGION = /^[\w-]{1,64}$/;

/** SDKs make only three attempts, so each one waits long enough to outlast a failover. */
const ACTION_MS = 2 * limits.responseMs;
/** This is more than the longest poll, and less than the 30 s after which Java's SDK gives up. */
const RECEIVE_MS = 28_000;

export class SqsService {
  private readonly authentication: Authentication;
  private requestIdPrefix: string | null = null;
  private requests = 0;

  constructor(private readonly options: SqsServiceOptions) {
    this.authentication = new Authentication(options);
  }

  /** Returns the rules for the body of a request, or null if it cannot be an SQS request. */
  bodyRules(head: RequestHead): BodyRules | null {
    if (!mayBeSqsRequest(head)) return null;
    return {
      maxBytes: limits.sqsBodyBytes,
      refuse: (error) => dialectOf(head).failure(toSqsError(error), this.newRequestId()),
    };
  }

  /** Returns whether a request would be refused because the users have not been loaded yet. */
  lacksUsers(request: HttpRequest): boolean {
    const authenticate = () => this.authentication.principalOf(request, signatureOf(request));
    return lacksUsers(this.options.access, authenticate);
  }

  /** Answers a request. It never rejects. */
  async handle(request: HttpRequest): Promise<HttpResponse> {
    const { clock, count, logger, hostNames, address } = this.options;
    const startMs = clock.monotonicMs();
    const dialect = dialectOf(request);
    const requestId = this.newRequestId();
    let action: ActionName | undefined;
    let response: HttpResponse;
    try {
      refuseBrowsers(request, hostNames);
      const origin = originOf(request, address, request.isEncrypted ?? false);
      const context = this.contextOf(request, dialect, origin);
      const call = dialect.read(request, origin);
      action = call.action;
      response = dialect.success(action, await this.run(action, call.input(), context), requestId);
    } catch (thrown) {
      const error = toSqsError(thrown);
      if (error.exception === "InternalFailure") {
        const fields = { action: action ?? "", requestId, reason: error.message };
        logger.error("An SQS request failed with an internal error", fields);
      }
      response = dialect.failure(error, requestId);
    }
    count(`SQS ${action ?? "other"}`, response.status, clock.monotonicMs() - startMs);
    return response;
  }

  private run(action: ActionName, input: unknown, context: ActionContext): Promise<unknown> {
    const { actions, clock } = this.options;
    const start = (): Promise<unknown> => actions[action](input as never, context);
    const held = ACTION_EFFECTS[action].isAdministrative ? context.received.admitChange() : null;
    const output = held === null ? start() : held.then(start);
    const timeoutMs = action === "ReceiveMessage" ? RECEIVE_MS : ACTION_MS;
    // Requests whose timeouts end at the same tick share one of the runtime's costly timers.
    return withTimeout(clock, clock.sharedDelay?.(timeoutMs) ?? timeoutMs, output, () => {
      const message = "Cannot determine the outcome of the request: it timed out";
      return new TrilogError("outcome_unknown", message);
    });
  }

  private contextOf(request: HttpRequest, dialect: Dialect, origin: string): ActionContext {
    const { access, client, topics, clock, managers, stalls } = this.options;
    const signature = signatureOf(request);
    const principal = this.authentication.principalOf(request, signature);
    const login = new AuthenticatedLogin(access, principal);
    const { from, signal, isServerStopping = () => false } = request;
    const received = new ReceivedRequest(stalls, UNIDENTIFIED, () => signal.aborted);
    const region = signature?.region ?? "";
    const authorize: ActionContext["authorize"] = (permission, topic) => {
      if (!login.isValid) throw requestError("unauthorized", "its key is no longer valid");
      access.authorize(principal, permission, topic);
    };
    return {
      client,
      topics,
      clock,
      principal,
      from,
      managers: delegated(managers, login, from, received),
      received,
      accessKey: signature?.accessKey ?? "",
      baseUrl: origin + endpointPathOf(request),
      account: ACCOUNT,
      region: REGION.test(region) ? region : DEFAULT_REGION,
      dialect: dialect.name,
      traceHeader: request.headers["x-amzn-trace-id"],
      signal,
      isServerStopping,
      authorize,
      watch: (permission, topic) =>
        access.watch({ request, authorize: () => authorize(permission, topic) }),
      allows: (permission, topic) => login.isValid && access.allows(principal, permission, topic),
    };
  }

  private newRequestId(): string {
    this.requestIdPrefix ??= this.options.client.newRequestId();
    return `${this.requestIdPrefix}-${++this.requests}`;
  }
}

function dialectOf({ headers }: RequestHead): Dialect {
  if (headers["x-amz-target"] !== undefined) return jsonDialect;
  return /^\s*application\/json\b/i.test(headers.accept ?? "") ? queryJsonDialect : queryDialect;
}

/**
 * Refuses requests that a web page may have made. A browser's `User-Agent` header is not enough to
 * refuse a request, because Celery sends such a header too. Browsers send `Origin` with every POST,
 * so only a GET needs further checks. A GET with a signature in its `Authorization` header may have
 * a browser's user agent, because a page of another site cannot add an `Authorization` header.
 */
function refuseBrowsers({ method, headers }: HttpRequest, hostNames: ReadonlySet<string>): void {
  if (headers.origin !== undefined || headers["sec-fetch-site"] !== undefined) {
    throw requestError("refused_origin", "web pages may not use the SQS API");
  }
  if (method !== "GET") return;
  checkHost(headers, hostNames);
  if (!headers.authorization?.startsWith(ALGORITHM)) checkChange(method, headers);
}
