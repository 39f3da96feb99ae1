/**
 * From a request to its answer, whatever the request is: the routes of a server behind what they
 * have in common, which are login, parameters, time, errors and counts.
 */

import type { Clock } from "../../base/clock.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { KeyedMutex } from "../../base/keyed_mutex.ts";
import { limits } from "../../base/limits.ts";
import type { Logger } from "../../base/logger.ts";
import { ProvenLogin } from "../../consensus/net/credentials.ts";
import { refusedLate } from "../../consensus/net/login_attempts.ts";
import type { Principal } from "../access/access.ts";
import { delegated, type ManagerRequests } from "../access/delegation.ts";
import type { Admission } from "./admission.ts";
import { checkChange, checkHost } from "./browsers.ts";
import type { Exchange, Route } from "./exchange.ts";
import {
  failure,
  failureEvent,
  type HttpAnswer,
  type HttpRequest,
  success,
  unserved,
  wrongMethod,
} from "./message.ts";
import { Parameters } from "./parameters.ts";
import { PARAMETERS } from "./reference.ts";
import { Sessions } from "./sessions.ts";
import { Histogram, histogramSamples, type MetricFamily } from "../../base/metrics.ts";

export interface HttpRouterOptions {
  /** Name of the server. */
  readonly name: string;
  readonly clock: Clock;
  /** Makes 64 random bits in hexadecimal. */
  readonly newIdentity: () => string;
  readonly logger: Logger;
  /** The managers as servers of the cluster reach them. */
  readonly managers: ManagerRequests;
  /** The rights of each caller. */
  readonly admission: Admission;
  /** Names in lower case under which clients reach this server, beside addresses and localhost. */
  readonly hostNames: ReadonlySet<string>;
  readonly routes: readonly Route[];
  /** Pages for people; `GET /` of a browser is answered by the first. */
  readonly pages?: readonly Route[];
}

/** Parts of a request that began in time may last this much longer than they should. */
const GRACE_MS = 1_000;

/** The caller of an open route. */
const ANONYMOUS: Principal = { kind: "anonymous" };

export class HttpRouter {
  readonly counts = new RequestCounts();
  /** By path, then by method. */
  private readonly routes = new Map<string, Map<string, Route>>();
  private readonly costly = new KeyedMutex<Route>(limits.httpConnections);
  private readonly sessions: Sessions;

  constructor(private readonly options: HttpRouterOptions) {
    this.sessions = new Sessions(options.name, options.newIdentity, options.admission.access);
    for (const route of [...options.routes, this.signIn(), ...options.pages ?? []]) {
      const methods = this.routes.get(route.path) ?? new Map<string, Route>();
      this.routes.set(route.path, methods.set(route.method, route));
    }
  }

  /** Answers a request; never rejects. */
  async handle(request: HttpRequest): Promise<HttpAnswer> {
    const { clock } = this.options;
    const startMs = clock.monotonicMs();
    const methods = this.methodsAt(request.path);
    const page = isVisit(request) ? this.options.pages?.[0] : undefined;
    const route = page ?? routeFor(request.method, methods);
    const answer = await this.answer(request, methods, route);
    const name = route === undefined ? "other" : `${route.method} ${route.path}`;
    this.counts.count(name, answer.status, clock.monotonicMs() - startMs);
    return answer;
  }

  private methodsAt(path: string): ReadonlyMap<string, Route> | undefined {
    const isIt = (route: string) => parametersInPath(route, path) !== null;
    return this.routes.get(path) ?? this.routes.get(this.routes.keys().find(isIt) ?? path);
  }

  /** Begins the session of a browser. */
  private signIn(): Route {
    return {
      method: "POST",
      path: "/session",
      run: ({ principal, headers: { origin = "" } }: Exchange) => {
        const { headers, ...answer } = success({ message: "This browser is signed in" });
        const cookie = this.sessions.begin(principal, origin.startsWith("https:"));
        return Promise.resolve({ ...answer, headers: { ...headers, "set-cookie": cookie } });
      },
    };
  }

  private async answer(
    request: HttpRequest,
    methods: ReadonlyMap<string, Route> | undefined,
    route: Route | undefined,
  ): Promise<HttpAnswer> {
    try {
      const { headers, method } = request;
      checkHost(headers, this.options.hostNames);
      const principal = route?.open ? ANONYMOUS : await this.principalOf(request);
      if (route === undefined) {
        if (methods === undefined) throw unserved("no_such_route", "there is no such path");
        return wrongMethod(methodsOf(methods));
      }
      if (route.method !== "GET" || route.changes) checkChange(method, headers);
      return await this.run(route, request, principal);
    } catch (thrown) {
      const error = toTrilogError(thrown);
      if (error.code === "internal") {
        const fields = { path: request.path, reason: error.message };
        this.options.logger.error("an HTTP request failed", fields);
      }
      return failure(error);
    }
  }

  /** What the request itself proves, or the session that its browser has begun. */
  private async principalOf({ from, headers }: HttpRequest): Promise<Principal> {
    const { authorization = "", cookie = "" } = headers;
    const { admission, clock } = this.options;
    const prove = () => admission.principalOf(authorization, from);
    if (authorization === "") return this.sessions.principalOf(cookie) ?? prove();
    return await refusedLate(clock, prove);
  }

  /** What a route makes of a request, or `outcome_unknown` where it takes too long for that. */
  private async run(route: Route, request: HttpRequest, principal: Principal): Promise<HttpAnswer> {
    const { admission, managers, clock } = this.options;
    const parameters = Parameters.of(request, parametersInPath(route.path, request.path) ?? []);
    if (route.takes !== undefined) parameters.refuseUnknown(route.takes, PARAMETERS);
    admission.check(principal, route.method, route.path, parameters);
    const login = new ProvenLogin(admission.access, principal);
    const reauthorize = () => {
      if (!login.isValid) throw unserved("unauthorized", "the user has changed; log in again");
      admission.check(principal, route.method, route.path, parameters);
    };
    const endMs = clock.monotonicMs() + limits.answerMs;
    const late = new AbortController();
    const { promise: overdue, reject } = Promise.withResolvers<never>();
    const timer = clock.after(limits.answerMs + GRACE_MS, () => {
      late.abort();
      const message = "Cannot determine the outcome of request: it takes too long";
      reject(new TrilogError("outcome_unknown", message));
    });
    try {
      const exchange = {
        headers: request.headers,
        principal,
        from: request.from,
        reauthorize,
        managers: delegated(managers, principal, request.from),
        parameters,
        signal: AbortSignal.any([request.signal, late.signal]),
        mayReadLog: (topic: string) => admission.access.mayReadLog(principal, topic),
        leftMs: () => Math.max(1, Math.floor(endMs - clock.monotonicMs())),
      };
      const answer = route.costly
        ? this.costly.run(route, () => route.run(exchange))
        : route.run(exchange);
      const given = await Promise.race([answer, overdue]);
      return given.parts === undefined
        ? given
        : { ...given, parts: whileAuthorized(reauthorize, given.parts) };
    } finally {
      timer.cancel();
    }
  }
}

/**
 * The events of a stream, which may last for days, until its reader loses the login or the permission.
 * A stream yields an empty part to have that checked while it has nothing to send.
 */
async function* whileAuthorized(reauthorize: () => void, parts: AsyncIterable<string>) {
  for await (const part of parts) {
    try {
      reauthorize();
    } catch (thrown) {
      yield failureEvent(toTrilogError(thrown));
      return;
    }
    if (part !== "") yield part;
  }
}

/** HEAD asks for the headers that GET would have, so it must change as little. */
function routeFor(method: string, methods: ReadonlyMap<string, Route> = new Map()) {
  const route = methods.get(method === "HEAD" ? "GET" : method);
  return method === "HEAD" && route?.changes ? undefined : route;
}

function methodsOf(methods: ReadonlyMap<string, Route>): string[] {
  const withHead = routeFor("HEAD", methods) === undefined ? [] : ["HEAD"];
  return [...methods.keys(), ...withHead];
}

/** Whether a person looks at this address in a browser. */
function isVisit({ method, path, headers }: HttpRequest): boolean {
  return method === "GET" && path === "/" && (headers.accept ?? "").includes("text/html");
}

/** What a path has in the places of parameters such as `{topic}`; null where it is not the route's. */
function parametersInPath(route: string, path: string): [string, string][] | null {
  const [wanted, given] = [route.split("/"), path.split("/")];
  if (wanted.length !== given.length) return null;
  const found: [string, string][] = [];
  for (const [at, part] of wanted.entries()) {
    // Names need no escapes: one that has any is refused as a name.
    if (part.startsWith("{") && given[at] !== "") found.push([part.slice(1, -1), given[at]]);
    else if (part !== given[at]) return null;
  }
  return found;
}

interface RouteCounts {
  readonly durations: Histogram;
  readonly byStatus: Map<number, number>;
}

/** How many requests each route answered, how, and how long it took. */
class RequestCounts {
  private readonly routes = new Map<string, RouteCounts>();

  /** `route` is one of the table, or `other`: callers cannot make the counts grow. */
  count(route: string, status: number, durationMs: number): void {
    const counts = this.routes.get(route) ?? { durations: new Histogram(), byStatus: new Map() };
    this.routes.set(route, counts);
    counts.durations.observeMs(durationMs);
    counts.byStatus.set(status, (counts.byStatus.get(status) ?? 0) + 1);
  }

  families(): MetricFamily[] {
    const all = [...this.routes];
    return [
      {
        name: "trilog_http_requests_total",
        type: "counter",
        help: "HTTP requests answered, by route and status.",
        samples: all.flatMap(([route, { byStatus }]) =>
          [...byStatus].map(([status, value]) => ({
            suffix: "",
            labels: ["route", route, "status", String(status)],
            value,
          }))
        ),
      },
      {
        name: "trilog_http_request_seconds",
        type: "histogram",
        help: "Time to answer an HTTP request, by route.",
        samples: all.flatMap(([route, { durations }]) =>
          histogramSamples(durations, ["route", route])
        ),
      },
    ];
  }
}
