/**
 * This module dispatches HTTP requests to routes. It handles everything that routes have in common,
 * which is authentication, parameters, timeouts, errors and metrics.
 */

import { utf8 } from "../../base/encoding/bytes.ts";
import { afterAbout, type Clock } from "../../base/time/clock.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { KeyedMutex } from "../../base/async/keyed_mutex.ts";
import { limits } from "../../base/limits.ts";
import type { Logger } from "../../base/logging/logger.ts";
import { AuthenticatedLogin } from "../../consensus/net/handshake/credentials.ts";
import { withDelayedRefusal } from "../../consensus/net/handshake/login_attempts.ts";
import { type Principal, principalName } from "../../protocol/access/access.ts";
import { delegated, type ManagerRequests } from "../../protocol/access/delegation.ts";
import { type Admission, lacksUsers } from "./server/admission.ts";
import { checkChange, checkHost } from "./server/browsers.ts";
import { namesOtherCluster, OtherClusterRefusals, withOrigin } from "./server/cluster_header.ts";
import { keptAlive } from "./routes/event_stream.ts";
import type { Exchange, Route } from "./exchange.ts";
import {
  failure,
  failureEvent,
  type HttpRequest,
  type HttpResponse,
  requestError,
  success,
  wrongMethod,
} from "./message.ts";
import { Parameters } from "./schema/parameters.ts";
import { RoutePath } from "./schema/route_paths.ts";
import { Sessions } from "./server/sessions.ts";
import { labelledMetric } from "../../base/metric_catalog.ts";
import { Histogram, type MetricFamily } from "../../base/metrics.ts";
import { harmlessBecause, READ } from "../../base/requests/effects.ts";
import { StallMonitor } from "../../base/requests/stall_monitor.ts";
import { ReceivedRequest } from "../../base/requests/received_request.ts";
import { attemptOf, MAX_ARRIVAL_AGE_MS } from "./server/attempt_headers.ts";

export interface HttpRouterOptions {
  /** Its wall time is that of the cluster. */
  readonly clock: Clock;
  readonly stalls?: StallMonitor;
  /** Returns 64 random bits in hexadecimal. */
  readonly newIdentity: () => string;
  /** Returns the key that signs sessions. By default, only this router accepts its sessions. */
  readonly sessionKey?: () => Uint8Array;
  /** Returns the id of the server's cluster, or null until it has joined one. */
  readonly clusterId?: () => string | null;
  /** Returns the name under which other servers would report the silence of this one, if any. */
  readonly serverName?: () => string | null;
  readonly logger: Logger;
  /** The connection to the managers, with the permissions of a server. */
  readonly managers: ManagerRequests;
  /** Authenticates callers and checks their permissions. */
  readonly admission: Admission;
  /**
   * The lower-case host names under which clients reach this server, in addition to IP addresses
   * and localhost.
   */
  readonly hostNames: ReadonlySet<string>;
  readonly routes: readonly Route[];
  /** The HTML pages. The first one answers a browser's `GET /`. */
  readonly pages?: readonly Route[];
}

/**
 * The extra time that a handler gets after its deadline, so that operations in progress can finish.
 */
const GRACE_MS = 1_000;

/** The principal for routes that need no login. */
const ANONYMOUS: Principal = { kind: "anonymous" };

const SETS_COOKIE = harmlessBecause("it only sets a cookie");

export class HttpRouter {
  readonly counts = new RequestCounts();
  /** The routes, keyed by path and then by method. */
  private readonly routes = new Map<string, Map<string, Route>>();
  private readonly paths = new Map<string, RoutePath>();
  private readonly expensiveRouteLock = new KeyedMutex<Route>(limits.httpConnections);
  private readonly sessions: Sessions;
  private readonly refusals: OtherClusterRefusals;
  private readonly stalls: StallMonitor;

  constructor(private readonly options: HttpRouterOptions) {
    let randomKey: Uint8Array | undefined;
    const { admission, clock, newIdentity } = options;
    const { sessionKey = () => randomKey ??= utf8(newIdentity() + newIdentity()) } = options;
    this.sessions = new Sessions(sessionKey, admission, clock);
    this.stalls = options.stalls ?? new StallMonitor(clock);
    this.refusals = new OtherClusterRefusals(clock, options.managers);
    const sessionRoutes = [this.currentSession(), this.signIn(), this.signOut()];
    for (const route of [...options.routes, ...sessionRoutes, ...options.pages ?? []]) {
      const methods = this.routes.get(route.path) ?? new Map<string, Route>();
      this.routes.set(route.path, methods.set(route.method, route));
      this.paths.set(route.path, new RoutePath(route.path));
    }
  }

  /** Answers a request. It never rejects. */
  async handle(request: HttpRequest): Promise<HttpResponse> {
    const { clock } = this.options;
    const startMs = clock.monotonicMs();
    const methods = this.methodsAt(request.path);
    const route = this.routeOf(request, methods);
    const response = await this.response(request, methods, route);
    const name = route === undefined ? "other" : `${route.method} ${route.path}`;
    this.counts.count(name, response.status, clock.monotonicMs() - startMs);
    return response;
  }

  /** Returns whether a request would be refused because the users have not been loaded yet. */
  lacksUsers(request: HttpRequest): boolean {
    const authenticate = () =>
      this.routeOf(request, this.methodsAt(request.path))?.open || this.authenticate(request);
    return lacksUsers(this.options.admission.access, authenticate);
  }

  private routeOf(
    request: HttpRequest,
    methods: ReadonlyMap<string, Route> | undefined,
  ): Route | undefined {
    const page = isStartPageRequest(request) ? this.options.pages?.[0] : undefined;
    return page ?? routeFor(request.method, methods);
  }

  private methodsAt(path: string): ReadonlyMap<string, Route> | undefined {
    const methods = this.routes.get(path);
    if (methods !== undefined) return methods;
    const segments = path.split("/");
    for (const candidate of this.paths.values()) {
      if (candidate.matches(path, segments)) return this.routes.get(candidate.route);
    }
    return undefined;
  }

  /** Returns the route from which a page learns that its session has ended or been replaced. */
  private currentSession(): Route {
    return {
      method: "GET",
      path: "/session",
      effect: READ,
      run: ({ principal, headers: { authorization = "", cookie = "" } }: Exchange) => {
        const user = principal.kind === "user" ? principal.name : null;
        const expiresAtMs = authorization === "" ? this.sessions.expiryOf(cookie) : undefined;
        return Promise.resolve(success({ user, expires_at_ms: expiresAtMs ?? null }));
      },
    };
  }

  /** Returns the route that starts a browser session. */
  private signIn(): Route {
    return {
      method: "POST",
      path: "/session",
      effect: SETS_COOKIE,
      run: ({ principal, headers: { origin = "", authorization = "" } }: Exchange) => {
        const { headers, ...response } = success({ message: "This browser is signed in" });
        // A session cannot be exchanged for a new one, because it would then never expire.
        const cookie = authorization && this.sessions.begin(principal, origin.startsWith("https:"));
        const cookieHeader = cookie ? { "set-cookie": cookie } : {};
        return Promise.resolve({ ...response, headers: { ...headers, ...cookieHeader } });
      },
    };
  }

  private signOut(): Route {
    return {
      method: "DELETE",
      path: "/session",
      effect: SETS_COOKIE,
      run: () => {
        const { headers, ...response } = success({ message: "This browser is signed out" });
        const cookie = this.sessions.end();
        return Promise.resolve({ ...response, headers: { ...headers, "set-cookie": cookie } });
      },
    };
  }

  private async response(
    request: HttpRequest,
    methods: ReadonlyMap<string, Route> | undefined,
    route: Route | undefined,
  ): Promise<HttpResponse> {
    try {
      const { headers, method } = request;
      checkHost(headers, this.options.hostNames);
      const clusterId = this.options.clusterId?.();
      // A new cluster does not have the caller's login, which would hide the real cause.
      if (clusterId !== undefined && namesOtherCluster(request, clusterId)) {
        return await this.refusals.of(request, clusterId);
      }
      const principal = route?.open ? ANONYMOUS : await this.principalOf(request);
      if (route === undefined) {
        if (methods === undefined) throw requestError("no_such_route", "there is no such path");
        return wrongMethod(methodsOf(methods));
      }
      if (route.method !== "GET" || route.effect.kind !== "read") checkChange(method, headers);
      const response = await this.run(route, request, principal);
      if (route.open || !clusterId) return response;
      return withOrigin(response, clusterId, this.options.serverName?.() ?? null);
    } catch (thrown) {
      const error = toTrilogError(thrown);
      if (error.code === "internal") {
        const fields = { path: request.path, reason: error.message };
        this.options.logger.error("An HTTP request failed with an internal error", fields);
      }
      const isExpired = error.code === "request_expired";
      return failure(error, isExpired ? { time_ms: Math.round(this.options.clock.wallMs()) } : {});
    }
  }

  private async principalOf(request: HttpRequest): Promise<Principal> {
    if (!request.headers.authorization) return this.authenticate(request);
    return await withDelayedRefusal(this.options.clock, () => this.authenticate(request));
  }

  /**
   * Returns the principal from the request's credentials, or from its session cookie if it has
   * none.
   */
  private authenticate({ from, headers }: HttpRequest): Principal {
    const { authorization = "", cookie = "" } = headers;
    const signedIn = authorization === "" ? this.sessions.principalOf(cookie) : null;
    return signedIn ?? this.options.admission.principalOf(authorization, from);
  }

  /** Returns the function {@link Exchange.reauthorize}. */
  private reauthorizer(
    route: Route,
    request: HttpRequest,
    login: AuthenticatedLogin,
    parameters: Parameters,
  ): () => void {
    const { admission, clock } = this.options;
    const { principal } = login;
    const { authorization = "", cookie = "" } = request.headers;
    const hasSession = authorization === "" && cookie !== "" && principal.kind !== "anonymous";
    const expiresAtMs = hasSession ? this.sessions.expiryOf(cookie) ?? 0 : Infinity;
    return () => {
      if (clock.wallMs() >= expiresAtMs) {
        throw requestError("unauthorized", "the session has expired; log in again");
      }
      if (!login.isValid) {
        throw requestError("unauthorized", "the user's account has changed; log in again");
      }
      admission.check(principal, route.method, route.path, parameters);
    };
  }

  /** Throws `request_expired`. A bulk action may take long, so its age is checked only here. */
  private receive(
    route: Route,
    request: HttpRequest,
    principal: Principal,
    isAbandoned: () => boolean,
  ): ReceivedRequest {
    const nowMs = () => this.options.clock.wallMs();
    const attempt = attemptOf(request, route.effect, principalName(principal), nowMs);
    const received = new ReceivedRequest(this.stalls, attempt, isAbandoned);
    received.requireRecent(MAX_ARRIVAL_AGE_MS);
    if (route.extraMs === undefined || attempt.ageMs === null) return received;
    return new ReceivedRequest(this.stalls, { ...attempt, ageMs: null }, isAbandoned);
  }

  /** Runs a route's handler. Rejects with `outcome_unknown` if it takes too long. */
  private async run(
    route: Route,
    request: HttpRequest,
    principal: Principal,
  ): Promise<HttpResponse> {
    const { admission, managers, clock } = this.options;
    const inPath = this.paths.get(route.path)!.parametersIn(request.path);
    const parameters = Parameters.of(request, inPath, route.maxValues);
    admission.check(principal, route.method, route.path, parameters);
    const login = new AuthenticatedLogin(admission.access, principal);
    const reauthorize = this.reauthorizer(route, request, login, parameters);
    const responseMs = limits.responseMs + (route.extraMs?.(parameters) ?? 0);
    const endMs = clock.monotonicMs() + responseMs;
    let timeout: AbortController | undefined;
    let signal: AbortSignal | undefined;
    const { promise: overdue, reject } = Promise.withResolvers<never>();
    const timer = afterAbout(clock, responseMs + GRACE_MS, () => {
      (timeout ??= new AbortController()).abort();
      const message = "Cannot determine the outcome of the request: it timed out";
      reject(new TrilogError("outcome_unknown", message));
    });
    const poll = route.extraMs && admission.access.watch({ request, authorize: reauthorize });
    try {
      const isAbandoned = () => [request, timeout, poll].some((source) => source?.signal.aborted);
      const received = this.receive(route, request, principal, isAbandoned);
      const held = route.effect.isAdministrative ? received.admitChange() : null;
      if (held !== null) await Promise.race([held, overdue]);
      const exchange = {
        headers: request.headers,
        principal,
        from: request.from,
        reauthorize,
        managers: delegated(managers, login, request.from, received),
        received,
        parameters,
        signal: () =>
          signal ??= AbortSignal.any([
            request.signal,
            (timeout ??= new AbortController()).signal,
            ...poll ? [poll.signal] : [],
          ]),
        isAbandoned,
        isServerStopping: request.isServerStopping ?? (() => false),
        stopSignal: request.stopSignal,
        mayReadLog: (topic: string) => admission.access.mayReadLog(principal, topic),
        may: (permission: "inspect" | "consume" | "produce" | "admin", topic: string) =>
          admission.access.allows(principal, permission, topic),
        remainingMs: () => Math.max(1, Math.floor(endMs - clock.monotonicMs())),
      };
      const response = route.costly
        ? this.expensiveRouteLock.run(route, () => route.run(exchange))
        : route.run(exchange);
      const result = await Promise.race([response, overdue]);
      return result.parts === undefined
        ? result
        : { ...result, parts: keptAlive(clock, whileAuthorized(reauthorize, result.parts)) };
    } catch (thrown) {
      throw (toTrilogError(thrown).code === "cancelled" && poll?.revocation) || thrown;
    } finally {
      poll?.close();
      timer.cancel();
    }
  }
}

/**
 * Passes on the events of a stream until the client's login or permission is revoked. A stream may
 * last for days, so an idle stream yields an empty chunk to trigger this check.
 */
async function* whileAuthorized(reauthorize: () => void, parts: AsyncIterable<string>) {
  for await (const part of parts) {
    try {
      reauthorize();
    } catch (thrown) {
      yield failureEvent(toTrilogError(thrown));
      return;
    }
    yield part;
  }
}

/** Returns the route for a method. HEAD uses the GET route, unless that route changes state. */
function routeFor(method: string, methods: ReadonlyMap<string, Route> = new Map()) {
  const route = methods.get(method === "HEAD" ? "GET" : method);
  return method === "HEAD" && route?.effect.kind !== "read" ? undefined : route;
}

function methodsOf(methods: ReadonlyMap<string, Route>): string[] {
  const withHead = routeFor("HEAD", methods) === undefined ? [] : ["HEAD"];
  return [...methods.keys(), ...withHead];
}

/** Returns whether a browser is requesting the start page. */
function isStartPageRequest({ method, path, headers }: HttpRequest): boolean {
  return method === "GET" && path === "/" && (headers.accept ?? "").includes("text/html");
}

interface RouteCounts {
  readonly durations: Histogram;
  readonly byStatus: Map<number, number>;
}

/** Counts requests by route and status, and measures their durations. */
class RequestCounts {
  private readonly routes = new Map<string, RouteCounts>();

  /**
   * Records a request. `route` is a declared route or `other`, so clients cannot create new time
   * series.
   */
  count(route: string, status: number, durationMs: number): void {
    const counts = this.routes.get(route) ?? { durations: new Histogram(), byStatus: new Map() };
    this.routes.set(route, counts);
    counts.durations.observeMs(durationMs);
    counts.byStatus.set(status, (counts.byStatus.get(status) ?? 0) + 1);
  }

  families(): MetricFamily[] {
    const all = [...this.routes];
    const requests = all.flatMap(([route, { byStatus }]) =>
      [...byStatus].map(([status, count]) => [[route, String(status)], count] as const)
    );
    const durations = all.map(([route, counts]) => [[route], counts.durations] as const);
    return [
      labelledMetric("trilog_http_requests_total", requests),
      labelledMetric("trilog_http_request_seconds", durations),
    ];
  }
}
